package state

import (
	"slices"
	"time"

	"github.com/stackato/stackato/controller/cf"
)

var serviceBindings = newTable[cf.ServiceBinding]("cf_service_bindings", byGUID(),
	by("app", "AppGUID"), by("instance", "ServiceInstanceGUID"))

// ServiceBinding returns one binding.
func (v *View) ServiceBinding(guid string) (cf.ServiceBinding, bool) {
	return serviceBindings.get(v, "id", guid)
}

// ServiceBindings returns all bindings, in no useful order.
func (v *View) ServiceBindings() []cf.ServiceBinding { return serviceBindings.list(v, "id") }

// ServiceBindingsOfApp returns the bindings of an app, the oldest first.
func (v *View) ServiceBindingsOfApp(appGUID string) []cf.ServiceBinding {
	return serviceBindingsOfApp(v, appGUID)
}

// ServiceBindingsOfInstance returns the bindings to a service instance.
func (v *View) ServiceBindingsOfInstance(instanceGUID string) []cf.ServiceBinding {
	return serviceBindings.list(v, "instance", instanceGUID)
}

func serviceBindingsOfApp(r reader, appGUID string) []cf.ServiceBinding {
	out := serviceBindings.list(r, "app", appGUID)
	slices.SortFunc(out, func(a, b cf.ServiceBinding) int { return older(a.Resource, b.Resource) })
	return out
}

// BoundServices is what the app would find in VCAP_SERVICES if it were
// started now.
func (v *View) BoundServices(appGUID string) []cf.BoundService { return boundServices(v, appGUID) }

func boundServices(r reader, appGUID string) []cf.BoundService {
	var out []cf.BoundService
	for _, b := range serviceBindingsOfApp(r, appGUID) {
		i, ok := serviceInstances.get(r, "id", b.ServiceInstanceGUID)
		if !ok {
			continue
		}
		bound := cf.BoundService{
			Label: i.Type, BindingGUID: b.GUID, BindingName: b.Name,
			InstanceGUID: i.GUID, InstanceName: i.Name, Tags: i.Tags,
			Credentials: i.Credentials, SyslogDrainURL: i.SyslogDrainURL, Logins: i.Logins,
		}
		if i.Managed() {
			if b.Credentials == nil {
				continue // the broker has not made them, or could not
			}
			p, _ := servicePlans.get(r, "id", i.PlanGUID)
			o, _ := serviceOfferings.get(r, "id", p.OfferingGUID)
			bound.Label, bound.Plan, bound.Tags = o.Name, p.Name, merged(o.Tags, i.Tags)
			bound.Credentials, bound.SyslogDrainURL, bound.Logins = b.Credentials, b.SyslogDrainURL, b.Logins
		}
		out = append(out, bound)
	}
	return out
}

// merged is both lists, each value once.
func merged(a, b []string) []string {
	out := slices.Clone(a)
	for _, v := range b {
		if !slices.Contains(out, v) {
			out = append(out, v)
		}
	}
	return out
}

// CreateServiceBinding binds an app to a service instance of its space. The
// app sees it from its next start on.
var CreateServiceBinding = noResult(newAudited("cf.service_binding.create", 1, func(tx *Tx, in cf.ServiceBinding) (none, error) {
	i, ok := serviceInstances.get(tx, "id", in.ServiceInstanceGUID)
	if !ok || i.Managed() {
		return none{}, cf.ErrUnprocessable.With("The service instance could not be found: '%s'", in.ServiceInstanceGUID)
	}
	if err := checkAppBinding(tx, i, in); err != nil {
		return none{}, err
	}
	serviceBindings.put(tx, in)
	return none{}, nil
}))

// checkAppBinding refuses to bind an app to an instance that it is bound to, or
// that its space does not have.
func checkAppBinding(tx *Tx, i cf.ServiceInstance, in cf.ServiceBinding) error {
	a, ok := apps.get(tx, "id", in.AppGUID)
	if !ok {
		return cf.ErrUnprocessable.With("The app could not be found: '%s'", in.AppGUID)
	}
	if a.SpaceGUID != i.SpaceGUID && !slices.Contains(i.SharedSpaces, a.SpaceGUID) {
		return cf.ErrUnprocessable.With("The service instance and the app are in different spaces.")
	}
	for _, b := range serviceBindingsOfApp(tx, in.AppGUID) {
		same := b.ServiceInstanceGUID == in.ServiceInstanceGUID
		if !same && (in.Name == "" || b.Name != in.Name) || forgotten(tx, b.GUID) {
			continue
		}
		if same {
			return cf.ErrUnprocessable.With("The app is already bound to the service instance")
		}
		return cf.ErrUnprocessable.With(
			"The binding name is invalid. App binding names must be unique. The app already has a binding with name '%s'.", in.Name)
	}
	return nil
}

// ServiceBindingUpdate changes a binding's metadata.
type ServiceBindingUpdate struct {
	GUID     string           `json:"guid"`
	Metadata cf.MetadataPatch `json:"metadata,omitzero"`
	At       time.Time        `json:"at"`
}

// UpdateServiceBinding changes a binding's metadata and returns it.
var UpdateServiceBinding = newAudited("cf.service_binding.update", 1, func(tx *Tx, in ServiceBindingUpdate) (cf.ServiceBinding, error) {
	b, ok := serviceBindings.get(tx, "id", in.GUID)
	if !ok {
		return b, cf.ErrNotFound.With("Service credential binding not found")
	}
	if err := tx.patch(&b.Metadata, in.Metadata); err != nil {
		return b, err
	}
	b.UpdatedAt = in.At
	serviceBindings.put(tx, b)
	return b, nil
})

// DeleteServiceBinding removes a binding.
var DeleteServiceBinding = noResult(newAudited("cf.service_binding.delete", 1, func(tx *Tx, in Target) (none, error) {
	if serviceBindings.remove(tx, "id", in.GUID) == 0 {
		return none{}, cf.ErrNotFound.With("Service credential binding not found")
	}
	return none{}, nil
}))
