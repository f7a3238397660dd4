package broker

import (
	"context"
	"slices"

	"code.cloudfoundry.org/brokerapi/v13/domain"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/controller/state"
	"github.com/stackato/stackato/services/engine"
)

// ports manages harbor services. Each is a route with the GUID of the service, see cf.Route.OfService.
type ports struct{ Config }

// portTries is how often another port is picked when somebody else has just taken it.
const portTries = 5

// create reserves a port in a space, unless the service has one.
func (p ports) create(ctx context.Context, id, space string) error {
	d, err := p.domain(ctx)
	if err != nil {
		return err
	}
	for range portTries {
		if _, found := p.State.Local().Route(id); found {
			return nil
		}
		r := cf.Route{Resource: cf.Resource{GUID: id, CreatedAt: p.Now(), UpdatedAt: p.Now()}, DomainGUID: d.GUID, SpaceGUID: space, OfService: true}
		if r.Port, err = p.State.Local().FreePort(); err != nil {
			return err
		}
		err = state.CreateRoute.Do(ctx, p.State, r)
		if _, taken := p.State.Local().RouteByPort(r.Port); !taken {
			break // it failed for another reason
		}
	}
	return err
}

// domain returns the oldest TCP domain. If there is none it creates one below the cluster's domain.
func (p ports) domain(ctx context.Context) (cf.Domain, error) {
	tcp := func() []cf.Domain {
		return slices.DeleteFunc(p.State.Local().Domains(), func(d cf.Domain) bool { return !d.TCP })
	}
	all := tcp()
	if len(all) == 0 {
		d := cf.Domain{Resource: cf.Resource{GUID: p.NewID(), CreatedAt: p.Now(), UpdatedAt: p.Now()}, Name: "harbor." + p.Domain, TCP: true}
		err := state.CreateDomain.Do(ctx, p.State, d)
		if all = tcp(); len(all) == 0 { // else this call or another one has created it
			return d, engine.Refuse("there is no TCP domain (%v): an administrator creates one with: cf create-shared-domain NAME --router-group default-tcp", err)
		}
	}
	return slices.MinFunc(all, func(a, b cf.Domain) int { return a.CreatedAt.Compare(b.CreatedAt) }), nil
}

// bind returns where clients connect (host, port) and where the app listens (int_port). app is "" for a key.
func (p ports) bind(r cf.Route, app string) (domain.Binding, error) {
	v := p.State.Local()
	if app != "" {
		if err := v.MayBindPort(app); err != nil {
			return domain.Binding{}, refused(err)
		}
	}
	d, _ := v.Domain(r.DomainGUID)
	return domain.Binding{Credentials: map[string]any{
		"host": d.Name, "hostname": d.Name, "ext_host": d.Name, "ext_hostname": d.Name, "port": r.Port, "int_port": r.Port,
	}}, nil
}
