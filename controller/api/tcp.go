package api

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/stackato/stackato/controller/auth"
	"github.com/stackato/stackato/controller/cf"
	"github.com/stackato/stackato/wire/routing"
)

// tcpGroup is the only router group: all routers, which listen on the ports of TCP routes.
const tcpGroup = "57ac4a70-0000-4000-8000-7c9000000000"

func (a *API) tcpRoutes() []route {
	return []route{
		{"GET", "/routing/v1/router_groups", auth.SignedIn, "List router groups: one, for TCP routes.", global(listRouterGroups)},
	}
}

// listRouterGroups answers in the shape of Cloud Foundry's routing API.
func listRouterGroups(r *request) (response, error) {
	const name = "default-tcp"
	if asked := r.query.Get("name"); asked != "" && asked != name {
		return response{body: []any{}}, nil
	}
	return response{body: []map[string]string{{
		"guid": tcpGroup, "name": name, "type": "tcp", "reservable_ports": fmt.Sprintf("%d-%d", routing.FirstPort, routing.LastPort),
	}}}, nil
}

// setPort makes rt the route of a port in a TCP domain; "" chooses one that is free.
func (r *request) setPort(rt *cf.Route, d cf.Domain, text string) error {
	switch {
	case !d.TCP:
		return cf.ErrUnprocessable.With("Routes with protocol 'http' do not support ports.")
	case rt.Path != "" || rt.Host != "" && !strings.HasPrefix(rt.Host, ":"):
		return cf.ErrUnprocessable.With("Hosts and paths are not supported for TCP routes.")
	}
	rt.Host = ""
	if text == "" {
		var err error
		rt.Port, err = r.view.FreePort()
		return err
	}
	port, err := strconv.Atoi(text)
	if err != nil || port < routing.FirstPort || port > routing.LastPort {
		return cf.ErrUnprocessable.With("Port must be from %d to %d.", routing.FirstPort, routing.LastPort)
	}
	rt.Port = port
	return nil
}
