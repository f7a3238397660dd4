package state

import "github.com/stackato/stackato/controller/cf"

// The port of a harbor service is a route (cf.Route.OfService). Its destinations are derived from the
// service's bindings and not stored, so that "cf push --no-route" and "cf delete -r" leave them alone.

var errServicePort = cf.ErrUnprocessable.With("This port belongs to a harbor service. Delete the service instead: cf delete-service.")

// BoundToRoute returns where the port of a harbor service leads; nothing for other routes.
func (v *View) BoundToRoute(guid string) []cf.Destination { return boundPorts(v, "instance", guid) }

// BoundPortsOfApp returns the destinations that an app has through harbor services.
func (v *View) BoundPortsOfApp(guid string) []cf.Destination { return boundPorts(v, "app", guid) }

// boundPorts returns the destinations of the bindings that an index finds.
func boundPorts(r reader, index, guid string) (out []cf.Destination) {
	for b := range serviceBindings.each(r, index, guid) {
		if route, _ := routes.get(r, "id", b.ServiceInstanceGUID); route.OfService && b.AppGUID != "" && b.Credentials != nil {
			out = append(out, cf.Destination{
				Resource: b.Resource, RouteGUID: route.GUID, AppGUID: b.AppGUID, ProcessType: cf.ProcessWeb, Port: route.Port, Protocol: cf.ProtocolTCP,
			})
		}
	}
	return out
}

// MayBindPort refuses another harbor service for an app that has as many ports as it may.
func (v *View) MayBindPort(app string) error {
	return checkPorts(len(portsOf(v, app, cf.ProcessWeb)) + 1)
}

// DeleteServicePort removes the route of a harbor service, if there is one.
var DeleteServicePort = noResult(newCommand("cf.route.delete_of_service", 1, func(tx *Tx, in Target) (none, error) {
	removeServicePort(tx, in.GUID)
	return none{}, nil
}))

func removeServicePort(tx *Tx, instance string) {
	if r, _ := routes.get(tx, "id", instance); r.OfService {
		removeRoute(tx, instance)
	}
}
