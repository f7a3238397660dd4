package state

import (
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-memdb"

	"github.com/stackato/stackato/controller/cf"
)

var serviceInstances = newTable[cf.ServiceInstance]("cf_service_instances", byGUID(),
	uniqueName("SpaceGUID", "Name"), by("space", "SpaceGUID"), by("plan", "PlanGUID"),
	&memdb.IndexSchema{Name: "shared", AllowMissing: true, Indexer: &memdb.StringSliceFieldIndex{Field: "SharedSpaces"}})

// ServiceInstance returns one service instance.
func (v *View) ServiceInstance(guid string) (cf.ServiceInstance, bool) {
	return serviceInstances.get(v, "id", guid)
}

// ServiceInstanceByName finds a service instance in its space.
func (v *View) ServiceInstanceByName(spaceGUID, name string) (cf.ServiceInstance, bool) {
	return serviceInstances.get(v, "name", spaceGUID, name)
}

// ServiceInstances returns all service instances, in no useful order.
func (v *View) ServiceInstances() []cf.ServiceInstance { return serviceInstances.list(v, "id") }

// ServiceInstancesOfSpace returns the service instances of a space.
func (v *View) ServiceInstancesOfSpace(spaceGUID string) []cf.ServiceInstance {
	return serviceInstances.list(v, "space", spaceGUID)
}

// ServiceInstancesIn returns the service instances of a space, and those that
// others share with it.
func (v *View) ServiceInstancesIn(spaceGUID string) []cf.ServiceInstance {
	return serviceInstancesIn(v, spaceGUID)
}

func serviceInstancesIn(r reader, spaceGUID string) []cf.ServiceInstance {
	return append(serviceInstances.list(r, "space", spaceGUID), serviceInstances.list(r, "shared", spaceGUID)...)
}

// CreateServiceInstance adds a service instance.
var CreateServiceInstance = noResult(newAudited("cf.service_instance.create", 1, func(tx *Tx, in cf.ServiceInstance) (none, error) {
	if err := checkInstance(tx, in); err != nil {
		return none{}, err
	}
	serviceInstances.put(tx, in)
	recordServiceUsage(tx, in, cf.ServiceCreated, in.CreatedAt)
	return none{}, nil
}))

// checkInstance refuses a new instance whose name is taken, or that the quotas
// have no room for.
func checkInstance(tx *Tx, in cf.ServiceInstance) error {
	if serviceInstances.has(tx, "id", in.GUID) {
		return errInstanceName(in.Name)
	}
	if err := checkInstanceName(tx, in, in.Name); err != nil {
		return err
	}
	if !spaces.has(tx, "id", in.SpaceGUID) {
		return cf.ErrUnprocessable.With("Invalid space. Ensure that the space exists and you have access to it.")
	}
	return checkServiceQuota(tx, in.SpaceGUID)
}

func errInstanceName(name string) error {
	return cf.ErrUnprocessable.With("The service instance name is taken: %s", name)
}

// checkInstanceName refuses a name that another instance has in a space that sees i. Clients find
// instances by name, so an app could be bound to the wrong one.
func checkInstanceName(tx *Tx, i cf.ServiceInstance, name string) error {
	if other, taken := serviceInstances.get(tx, "name", i.SpaceGUID, name); taken && other.GUID != i.GUID {
		return errInstanceName(name)
	}
	if !tx.follows(ruleSharedNames) {
		return nil
	}
	others := serviceInstances.list(tx, "shared", i.SpaceGUID)
	for _, space := range i.SharedSpaces {
		others = append(others, serviceInstancesIn(tx, space)...)
	}
	if slices.ContainsFunc(others, func(o cf.ServiceInstance) bool { return o.GUID != i.GUID && strings.EqualFold(o.Name, name) }) {
		return errInstanceName(name)
	}
	return nil
}

// ServiceInstanceUpdate changes what is not nil.
type ServiceInstanceUpdate struct {
	GUID            string     `json:"guid"`
	Name            *string    `json:"name,omitempty"`
	Tags            *[]string  `json:"tags,omitempty"`
	Credentials     *cf.Secret `json:"credentials,omitempty"`
	SyslogDrainURL  *string    `json:"syslog_drain_url,omitempty"`
	RouteServiceURL *string    `json:"route_service_url,omitempty"`
	// Logins replace those of both URLs, if one of these is set.
	Logins   cf.SecretMap     `json:"logins,omitempty"`
	Metadata cf.MetadataPatch `json:"metadata,omitzero"`
	At       time.Time        `json:"at"`
}

// UpdateServiceInstance changes a service instance and returns it. Apps see
// the change from their next start on.
var UpdateServiceInstance = newAudited("cf.service_instance.update", 1, func(tx *Tx, in ServiceInstanceUpdate) (cf.ServiceInstance, error) {
	i, ok := serviceInstances.get(tx, "id", in.GUID)
	if !ok {
		return i, cf.ErrNotFound.With("Service instance not found")
	}
	was := i.Name
	if in.Name != nil {
		if err := checkInstanceName(tx, i, *in.Name); err != nil {
			return i, err
		}
		i.Name = *in.Name
	}
	set(&i.Tags, in.Tags)
	set(&i.Credentials, in.Credentials)
	set(&i.SyslogDrainURL, in.SyslogDrainURL)
	set(&i.RouteServiceURL, in.RouteServiceURL)
	if in.SyslogDrainURL != nil || in.RouteServiceURL != nil {
		i.Logins = in.Logins
	}
	if err := tx.patch(&i.Metadata, in.Metadata); err != nil {
		return i, err
	}
	i.UpdatedAt = in.At
	serviceInstances.put(tx, i)
	if i.Name != was {
		recordServiceUsage(tx, i, cf.ServiceUpdated, in.At)
	}
	return i, nil
})

// DeleteServiceInstance removes a service instance and its bindings. No broker
// is asked: see BeginServiceOperation.
var DeleteServiceInstance = noResult(newAudited("cf.service_instance.delete", 1, func(tx *Tx, in Target) (none, error) {
	i, ok := serviceInstances.get(tx, "id", in.GUID)
	if !ok {
		return none{}, cf.ErrNotFound.With("Service instance not found")
	}
	removeServiceInstance(tx, i, in.At)
	return none{}, nil
}))

func removeServiceInstance(tx *Tx, i cf.ServiceInstance, at time.Time) {
	removeServicePort(tx, i.GUID)
	serviceBindings.remove(tx, "instance", i.GUID)
	routeBindings.remove(tx, "instance", i.GUID)
	serviceOperations.remove(tx, "instance", i.GUID)
	serviceInstances.remove(tx, "id", i.GUID)
	recordServiceUsage(tx, i, cf.ServiceDeleted, at)
}

// removeSpaceContents removes the apps and service instances of a space, and its
// brokers.
func removeSpaceContents(tx *Tx, spaceGUID string, at time.Time) {
	for _, i := range serviceInstances.list(tx, "shared", spaceGUID) {
		i.SharedSpaces = without(i.SharedSpaces, spaceGUID)
		serviceInstances.put(tx, i)
	}
	for _, a := range apps.list(tx, "space", spaceGUID) {
		removeApp(tx, a.GUID, at)
	}
	for _, i := range serviceInstances.list(tx, "space", spaceGUID) {
		removeServiceInstance(tx, i, at)
	}
	for _, b := range serviceBrokers.list(tx, "space", spaceGUID) {
		removeServiceBroker(tx, b.GUID)
	}
}
