package state

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/wire/routing"
)

var routes = newTable[cf.Route]("cf_routes", byGUID(),
	uniqueKey("address", func(r *cf.Route) string { return addressKey(r.DomainGUID, r.Label(), r.Path) }),
	byKey("host", func(r *cf.Route) string { return hostKey(r.DomainGUID, r.Label()) }),
	uniqueKey("port", func(r *cf.Route) string { return portKey(r.Port) }),
	by("space", "SpaceGUID"), by("domain", "DomainGUID"),
	byEach("shared", func(r *cf.Route) []string { return r.SharedSpaces }))

func portKey(port int) string {
	if port == 0 {
		return ""
	}
	return strconv.Itoa(port)
}

func hostKey(domain, host string) string { return domain + "/" + strings.ToLower(host) }
func addressKey(domain, host, path string) string {
	return hostKey(domain, host) + "/" + strings.ToLower(path)
}

// Route returns one route.
func (v *View) Route(guid string) (cf.Route, bool) { return routes.get(v, "id", guid) }

// RouteByPort finds a TCP route. No two have one port, whatever their domains.
func (v *View) RouteByPort(port int) (cf.Route, bool) { return routes.get(v, "port", portKey(port)) }

// FreePort picks a port that no TCP route has, at random.
func (v *View) FreePort() (int, error) {
	const ports = routing.LastPort - routing.FirstPort + 1
	first := rand.N(ports)
	for i := range ports {
		port := routing.FirstPort + (first+i)%ports
		if _, taken := v.RouteByPort(port); !taken {
			return port, nil
		}
	}
	return 0, cf.ErrUnprocessable.With("There are no more ports available for router group: default-tcp. Please contact your administrator for more information.")
}

// RouteByAddress finds the route of a host, or else a [cf.Route.Label], and path in a domain.
func (v *View) RouteByAddress(domainGUID, host, path string) (cf.Route, bool) {
	return routes.get(v, "address", addressKey(domainGUID, host, path))
}

// Routes returns all routes, in no useful order.
func (v *View) Routes() []cf.Route { return routes.list(v, "id") }

// RoutesOfSpace returns the routes that a space owns.
func (v *View) RoutesOfSpace(guid string) []cf.Route { return routes.list(v, "space", guid) }

// RoutesSharedWith returns the routes of other spaces that are shared with one.
func (v *View) RoutesSharedWith(space string) []cf.Route { return routes.list(v, "shared", space) }

// RoutesOfHost returns the routes of a host in a domain, without regard to case.
func (v *View) RoutesOfHost(domainGUID, host string) []cf.Route {
	return routes.list(v, "host", hostKey(domainGUID, host))
}

// RoutesOfApp returns the routes that lead to an app, each once.
func (v *View) RoutesOfApp(guid string) []cf.Route {
	var out []cf.Route
	seen := map[string]bool{}
	for d := range destinations.each(v, "app", guid) {
		if r, ok := routes.get(v, "id", d.RouteGUID); ok && !seen[r.GUID] {
			seen[r.GUID] = true
			out = append(out, r)
		}
	}
	return out
}

func getRoute(r reader, guid string) (cf.Route, error) {
	route, ok := routes.get(r, "id", guid)
	if !ok {
		return route, cf.ErrNotFound.With("Route not found")
	}
	return route, nil
}

// CreateRoute adds a route; its host is in lower case.
var CreateRoute = noResult(newAudited("cf.route.create", 1, func(tx *Tx, in cf.Route) (none, error) {
	d, ok := domains.get(tx, "id", in.DomainGUID)
	if !ok {
		return none{}, cf.ErrUnprocessable.With("Invalid domain. Ensure that the domain exists and you have access to it.")
	}
	s, ok := spaces.get(tx, "id", in.SpaceGUID)
	if !ok {
		return none{}, cf.ErrUnprocessable.With("Invalid space. Ensure that the space exists and you have access to it.")
	}
	o, err := getOrganization(tx, s.OrgGUID)
	if err != nil {
		return none{}, err
	}
	if !d.UsableBy(o.GUID) {
		return none{}, cf.ErrUnprocessable.With("Invalid domain. Domain '%s' is not available in organization '%s'.", d.Name, o.Name)
	}
	if err := checkAddress(tx, in, d); err != nil {
		return none{}, err
	}
	if err := checkRouteQuota(tx, s.GUID); err != nil {
		return none{}, err
	}
	if err := checkPortQuota(tx, in, s, o); err != nil {
		return none{}, err
	}
	routes.put(tx, in)
	return none{}, nil
}))

// checkAddress refuses an address that is taken, stands in for a domain, or
// shares its host with a route of another space.
func checkAddress(tx *Tx, in cf.Route, d cf.Domain) error {
	if in.Port > 0 {
		other, taken := routes.get(tx, "port", portKey(in.Port))
		if taken && other.DomainGUID != in.DomainGUID {
			return cf.ErrUnprocessable.With("Port %d belongs to a route of another TCP domain.", in.Port)
		}
		if taken {
			return cf.ErrUnprocessable.With("Route already exists with port '%d' for domain '%s'.", in.Port, d.Name)
		}
		return nil
	}
	if routes.has(tx, "address", addressKey(in.DomainGUID, in.Host, in.Path)) {
		return cf.ErrUnprocessable.With("Route already exists%s for domain '%s'.", addressWords(in), d.Name)
	}
	if in.Host != "" && in.Host != "*" {
		if other, taken := domains.get(tx, "name", in.Host+"."+d.Name); taken {
			return cf.ErrUnprocessable.With("Route conflicts with domain '%s'.", other.Name)
		}
	}
	if other, taken := routes.get(tx, "host", hostKey(in.DomainGUID, in.Host)); taken && other.SpaceGUID != in.SpaceGUID {
		return cf.ErrUnprocessable.With("Routes for this host and domain have been reserved for another space.")
	}
	return nil
}

func addressWords(r cf.Route) string {
	var words []string
	if r.Host != "" {
		words = append(words, "host '"+r.Host+"'")
	}
	if r.Path != "" {
		words = append(words, "path '"+r.Path+"'")
	}
	if len(words) == 0 {
		return ""
	}
	return " with " + strings.Join(words, " and ")
}

// RouteUpdate changes what is not nil or empty.
type RouteUpdate struct {
	GUID          string           `json:"guid"`
	LoadBalancing *string          `json:"load_balancing,omitempty"`
	HashHeader    *string          `json:"hash_header,omitempty"`
	HashBalance   *float64         `json:"hash_balance,omitempty"`
	SpaceGUID     *string          `json:"space_guid,omitempty"` // moves the route
	Share         []string         `json:"share,omitempty"`      // with these spaces
	Unshare       string           `json:"unshare,omitempty"`
	Metadata      cf.MetadataPatch `json:"metadata,omitzero"`
	At            time.Time        `json:"at"`
}

// Balance returns u with how requests are spread.
func (u RouteUpdate) Balance(b cf.Balancing) RouteUpdate {
	u.LoadBalancing, u.HashHeader, u.HashBalance = &b.LoadBalancing, &b.HashHeader, &b.HashBalance
	return u
}

// UpdateRoute changes a route and returns it.
var UpdateRoute = newAudited("cf.route.update", 1, func(tx *Tx, in RouteUpdate) (cf.Route, error) {
	r, err := getRoute(tx, in.GUID)
	if err != nil {
		return r, err
	}
	set(&r.LoadBalancing, in.LoadBalancing)
	set(&r.HashHeader, in.HashHeader)
	set(&r.HashBalance, in.HashBalance)
	if in.SpaceGUID != nil && *in.SpaceGUID != r.SpaceGUID {
		if err := moveRoute(tx, &r, *in.SpaceGUID); err != nil {
			return r, err
		}
	}
	for _, s := range in.Share {
		if !spaces.has(tx, "id", s) {
			return r, cf.ErrUnprocessable.With("Unable to share route %s with spaces ['%s']. Ensure the spaces exist and that you have access to them.", r.GUID, s)
		}
		if s != r.SpaceGUID {
			r.SharedSpaces = with(r.SharedSpaces, s)
		}
	}
	if in.Unshare != "" {
		r.SharedSpaces = without(r.SharedSpaces, in.Unshare)
		for _, d := range destinations.list(tx, "route", r.GUID) {
			if a, ok := apps.get(tx, "id", d.AppGUID); ok && a.SpaceGUID == in.Unshare {
				destinations.remove(tx, "id", d.GUID)
			}
		}
	}
	if err := tx.patch(&r.Metadata, in.Metadata); err != nil {
		return r, err
	}
	r.UpdatedAt = in.At
	routes.put(tx, r)
	return r, nil
})

func moveRoute(tx *Tx, r *cf.Route, space string) error {
	if r.OfService {
		return errServicePort
	}
	s, err := getSpace(tx, space)
	if err != nil {
		return err
	}
	if d, ok := domains.get(tx, "id", r.DomainGUID); ok && !d.UsableBy(s.OrgGUID) {
		return cf.ErrUnprocessable.With("Unable to transfer owner of route '%s' to space '%s'. Target space does not have access to route's domain", r.URL(d.Name), s.Name)
	}
	if err := checkRouteQuota(tx, space); err != nil {
		return err
	}
	r.SharedSpaces = without(with(r.SharedSpaces, r.SpaceGUID), space)
	r.SpaceGUID = space
	return nil
}

// DeleteRoute removes a route.
var DeleteRoute = noResult(newAudited("cf.route.delete", 1, func(tx *Tx, in Target) (none, error) {
	r, err := getRoute(tx, in.GUID)
	if err != nil {
		return none{}, err
	}
	if r.OfService {
		return none{}, errServicePort
	}
	removeRoute(tx, in.GUID)
	return none{}, nil
}))

func removeRoute(tx *Tx, guid string) {
	destinations.remove(tx, "route", guid)
	removeBindingOfRoute(tx, guid)
	routes.remove(tx, "id", guid)
}

var deleteUnmapped = newAudited("cf.route.delete_unmapped", 1, func(tx *Tx, in Target) (purged, error) {
	return purged{!removeSpaceRoutes(tx, in.GUID, true)}, nil
})

// DeleteUnmappedRoutes removes a part of the routes of a space that lead
// nowhere; call it until it returns true.
func (s *Store) DeleteUnmappedRoutes(ctx context.Context, t Target) (bool, error) {
	out, err := deleteUnmapped.Do(ctx, s, t)
	return out.Done, err
}

// removeSpaceRoutes removes up to 500 routes of a space and reports whether
// there are more.
func removeSpaceRoutes(tx *Tx, space string, unmappedOnly bool) (left bool) {
	n := 0
	for _, r := range routes.list(tx, "space", space) {
		if unmappedOnly && (r.OfService || destinations.has(tx, "route", r.GUID)) {
			continue
		}
		if n++; n > 500 {
			return true
		}
		removeRoute(tx, r.GUID)
	}
	return false
}
