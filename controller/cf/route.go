package cf

import (
	"slices"
	"strconv"
	"strings"
)

// Route is an address below a domain.
type Route struct {
	Resource
	Metadata
	Host       string `json:"host,omitempty"`           // in lower case, "" or "*"
	Path       string `json:"path,omitempty"`           // "" or "/a/b"
	Port       int    `json:"port,omitempty" since:"1"` // of a TCP route, which has neither host nor path
	DomainGUID string `json:"domain_guid"`
	SpaceGUID  string `json:"space_guid"`
	// SharedSpaces are other spaces whose apps may be mapped. Shared with the
	// state: never change it in place.
	SharedSpaces []string `json:"shared_spaces,omitempty"`
	Balancing
	// OfService says that the route is the port of the harbor service with the same GUID. It leads to the
	// apps that are bound to that service, at the same port, and is deleted with it.
	OfService bool `json:"of_service,omitempty" since:"2"`
}

// Balancing says how a route's requests are spread over instances.
type Balancing struct {
	// LoadBalancing is "" (the router's default), "round-robin",
	// "least-connection" or "hash".
	LoadBalancing string `json:"load_balancing,omitempty"`
	// HashHeader and HashBalance are for "hash": the request header whose value
	// decides, and how much of the average load an instance may have (1.25: a
	// quarter more; 0: any).
	HashHeader  string  `json:"hash_header,omitempty"`
	HashBalance float64 `json:"hash_balance,omitempty"`
}

// Options are these as the API shows them; all values are text.
func (b Balancing) Options() map[string]string {
	out := map[string]string{}
	if b.LoadBalancing != "" {
		out["loadbalancing"] = b.LoadBalancing
	}
	if b.HashHeader != "" {
		out["hash_header"] = b.HashHeader
	}
	if b.HashBalance != 0 {
		out["hash_balance"] = strconv.FormatFloat(b.HashBalance, 'f', -1, 64)
	}
	return out
}

// Problem says what is wrong, "" for nothing.
func (b Balancing) Problem() string {
	switch hash := b.LoadBalancing == "hash"; {
	case !slices.Contains([]string{"", "round-robin", "least-connection", "hash"}, b.LoadBalancing):
		return "Loadbalancing must be one of 'round-robin, least-connection, hash' if present"
	case hash && b.HashHeader == "":
		return "Hash header must be present when loadbalancing is set to hash"
	case !hash && b.HashHeader != "":
		return "Hash header can only be set when loadbalancing is hash"
	case !hash && b.HashBalance != 0:
		return "Hash balance can only be set when loadbalancing is hash"
	case len(b.HashHeader) > 128 || strings.ContainsFunc(b.HashHeader, func(c rune) bool { return c <= ' ' || c > '~' || c == ':' }):
		return "Hash header must be the name of a header, of at most 128 characters"
	case !(b.HashBalance >= 0 && b.HashBalance <= 100): // NaN too
		return "Hash balance must be between 0 and 100"
	}
	return ""
}

// Label tells routes of a domain apart: the host, or ":PORT".
func (r Route) Label() string {
	if r.Port > 0 {
		return ":" + strconv.Itoa(r.Port)
	}
	return r.Host
}

// URL is the route as people write it: host.domain/path, or domain:port.
func (r Route) URL(domain string) string {
	if r.Port > 0 {
		return domain + r.Label()
	}
	return strings.TrimPrefix(r.Host+"."+domain+r.Path, ".")
}

// UsableIn reports whether apps of a space may be mapped to the route.
func (r Route) UsableIn(space string) bool {
	if r.SpaceGUID == space {
		return true
	}
	for _, s := range r.SharedSpaces {
		if s == space {
			return true
		}
	}
	return false
}

// Protocols of destinations.
const (
	ProtocolHTTP1 = "http1"
	ProtocolHTTP2 = "http2"
	ProtocolTCP   = "tcp" // of all destinations of a TCP route
)

// Destination says that a route leads to a process of an app.
type Destination struct {
	Resource
	RouteGUID   string `json:"route_guid"`
	AppGUID     string `json:"app_guid"`
	ProcessType string `json:"process_type"`
	Port        int    `json:"port,omitempty"` // 0 is instance.ContainerPort
	Protocol    string `json:"protocol"`
}

// Same reports whether both lead to the same place.
func (d Destination) Same(o Destination) bool {
	return d.RouteGUID == o.RouteGUID && d.AppGUID == o.AppGUID && d.ProcessType == o.ProcessType && d.Port == o.Port
}
