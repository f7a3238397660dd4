package state

import (
	"cmp"
	"time"

	"github.com/stackato/stackato/controller/cf"
)

// addManagedInstance adds the row of an instance that a broker shall create.
func addManagedInstance(tx *Tx, i cf.ServiceInstance) error {
	if err := checkInstance(tx, i); err != nil {
		return err
	}
	s, err := getSpace(tx, i.SpaceGUID)
	if err != nil {
		return err
	}
	if err := checkPlan(tx, i.PlanGUID, s); err != nil {
		return err
	}
	serviceInstances.put(tx, i)
	recordServiceUsage(tx, i, cf.ServiceCreated, i.CreatedAt)
	return nil
}

// checkPlan refuses a plan that a space cannot have.
func checkPlan(tx *Tx, guid string, s cf.Space) error {
	p, found := servicePlans.get(tx, "id", guid)
	if !found || p.Gone || !planIn(tx, &p, s) && p.Visibility != cf.PlanForAdmins {
		return cf.ErrUnprocessable.With("Invalid service plan. Ensure that the service plan exists, is available, and you have access to it.")
	}
	if p.Free {
		return nil
	}
	o, err := getOrganization(tx, s.OrgGUID)
	if err != nil {
		return err
	}
	if l, ok := spaceLimits(tx, s); ok && !l.PaidServices {
		return cf.ErrUnprocessable.With("The service instance cannot be created because paid service plans are not allowed for your space.")
	}
	if !orgLimits(tx, o).PaidServices {
		return cf.ErrUnprocessable.With("The service instance cannot be created because paid service plans are not allowed.")
	}
	return nil
}

// checkManagedInstance refuses an update or a deletion that cannot be.
func checkManagedInstance(tx *Tx, op cf.ServiceOperation) (planGUID string, err error) {
	i, found := serviceInstances.get(tx, "id", op.GUID)
	if !found || !i.Managed() {
		return "", cf.ErrNotFound.With("Service instance not found")
	}
	if op.Type == cf.OperationDelete {
		return i.PlanGUID, nil
	}
	if op.Change.Name != "" {
		if err := checkInstanceName(tx, i, op.Change.Name); err != nil {
			return "", err
		}
	}
	if op.Change.PlanGUID != "" && op.Change.PlanGUID != i.PlanGUID {
		s, err := getSpace(tx, i.SpaceGUID)
		if err != nil {
			return "", err
		}
		return i.PlanGUID, checkPlan(tx, op.Change.PlanGUID, s)
	}
	return i.PlanGUID, nil
}

// changeManagedInstance does in the rows what a broker has done.
func changeManagedInstance(tx *Tx, op cf.ServiceOperation, end ServiceEnd) {
	i, found := serviceInstances.get(tx, "id", op.GUID)
	if !found {
		serviceOperations.remove(tx, "id", op.GUID)
		return
	}
	if op.Type == cf.OperationDelete {
		removeServiceInstance(tx, i, end.At)
		return
	}
	was := i
	set(&i.DashboardURL, end.DashboardURL)
	set(&i.Tags, op.Change.Tags)
	if c := op.Change; c.Name != "" {
		// Somebody may have taken the name meanwhile.
		if checkInstanceName(tx, i, c.Name) == nil {
			i.Name = c.Name
		}
	}
	if op.Change.PlanGUID != "" {
		i.PlanGUID = op.Change.PlanGUID
		p, _ := servicePlans.get(tx, "id", i.PlanGUID)
		i.Maintenance = p.Maintenance
	}
	if op.Change.Maintenance.Version != "" {
		i.Maintenance = op.Change.Maintenance
	}
	i.UpdatedAt = end.At
	serviceInstances.put(tx, i)
	if i.Name != was.Name || i.PlanGUID != was.PlanGUID {
		recordServiceUsage(tx, i, cf.ServiceUpdated, end.At)
	}
}

// bindableInstance returns a managed instance with its plan, if it can be bound now.
func bindableInstance(tx *Tx, guid string) (i cf.ServiceInstance, p cf.ServicePlan, err error) {
	i, found := serviceInstances.get(tx, "id", guid)
	p, _ = servicePlans.get(tx, "id", i.PlanGUID)
	switch op, _ := serviceOperations.get(tx, "id", guid); {
	case !found || !i.Managed():
		err = cf.ErrUnprocessable.With("The service instance could not be found: '%s'", guid)
	case op.State == cf.OperationInProgress:
		err = errInstanceBusy(i)
	case op.State == cf.OperationFailed && op.Type == cf.OperationCreate:
		err = cf.ErrUnprocessable.With("The service instance %s could not be created: delete it, and create it again.", i.Name)
	case !p.Bindable:
		err = cf.ErrUnprocessable.With("Service plan does not allow bindings.")
	}
	return i, p, err
}

// addManagedBinding adds the row of a binding that a broker shall make; it
// returns the instance's plan.
func addManagedBinding(tx *Tx, b cf.ServiceBinding) (planGUID string, err error) {
	i, p, err := bindableInstance(tx, b.ServiceInstanceGUID)
	if err != nil {
		return "", err
	}
	if b.Type == cf.BindingKey {
		err = checkKey(tx, i, b)
	} else {
		err = checkAppBinding(tx, i, b)
	}
	if err != nil {
		return "", err
	}
	serviceBindings.put(tx, b)
	return p.GUID, nil
}

// forgotten removes a binding that was never made, so that there can be another
// one in its place. Its operation stays while the broker may keep something.
func forgotten(tx *Tx, binding string) bool {
	op, _ := serviceOperations.get(tx, "id", binding)
	if op.State != cf.OperationFailed || op.Type != cf.OperationCreate {
		return false
	}
	removeBinding(tx, binding)
	if op.Open == "" {
		serviceOperations.remove(tx, "id", binding)
	}
	return true
}

// instanceOfBinding returns the instance of an app's binding, a key or a route's binding.
func instanceOfBinding(r reader, guid string) (cf.ServiceInstance, bool) {
	b, _ := serviceBindings.get(r, "id", guid)
	route, _ := routeBindings.get(r, "id", guid)
	return serviceInstances.get(r, "id", cmp.Or(b.ServiceInstanceGUID, route.ServiceInstanceGUID))
}

func removeBinding(tx *Tx, guid string) {
	serviceBindings.remove(tx, "id", guid)
	routeBindings.remove(tx, "id", guid)
}

func checkKey(tx *Tx, i cf.ServiceInstance, b cf.ServiceBinding) error {
	for _, other := range serviceBindings.list(tx, "instance", i.GUID) {
		if other.Type == cf.BindingKey && other.Name == b.Name && !forgotten(tx, other.GUID) {
			return cf.ErrUnprocessable.With("The binding name is invalid. Key binding names must be unique. The service instance already has a key binding with name '%s'.", b.Name)
		}
	}
	s, err := getSpace(tx, i.SpaceGUID)
	if err != nil {
		return err
	}
	o, err := getOrganization(tx, s.OrgGUID)
	if err != nil {
		return err
	}
	if l, ok := spaceLimits(tx, s); ok && l.ServiceKeys != nil && keysIn(tx, s.GUID) >= *l.ServiceKeys {
		return cf.ErrUnprocessable.With("You have exceeded your space's limit for service binding of type key.")
	}
	if l := orgLimits(tx, o); l.ServiceKeys != nil {
		all := 0
		for other := range spaces.each(tx, "org", o.GUID) {
			all += keysIn(tx, other.GUID)
		}
		if all >= *l.ServiceKeys {
			return cf.ErrUnprocessable.With("You have exceeded your organization's limit for service binding of type key.")
		}
	}
	return nil
}

// keysIn counts the service keys of a space.
func keysIn(r reader, spaceGUID string) int {
	n := 0
	for i := range serviceInstances.refs(r, "space", spaceGUID) {
		for b := range serviceBindings.refs(r, "instance", i.GUID) {
			if b.Type == cf.BindingKey {
				n++
			}
		}
	}
	return n
}

// changeManagedBinding does in the rows what a broker has done.
func changeManagedBinding(tx *Tx, op cf.ServiceOperation, end ServiceEnd) {
	if op.Type == cf.OperationDelete {
		removeBinding(tx, op.GUID)
	}
	if b, found := serviceBindings.get(tx, "id", op.GUID); found {
		b.Credentials, b.SyslogDrainURL, b.Logins, b.UpdatedAt = end.Credentials, end.SyslogDrainURL, end.Logins, end.At
		serviceBindings.put(tx, b)
	} else if b, found := routeBindings.get(tx, "id", op.GUID); found {
		b.RouteServiceURL, b.Logins, b.UpdatedAt = end.RouteServiceURL, end.Logins, end.At
		routeBindings.put(tx, b)
	} else {
		serviceOperations.remove(tx, "id", op.GUID)
	}
}

// ServiceSharing changes in which other spaces an instance can be bound.
type ServiceSharing struct {
	GUID   string    `json:"guid"`
	Add    []string  `json:"add,omitempty"`
	Remove string    `json:"remove,omitempty"`
	At     time.Time `json:"at"`
}

// ShareServiceInstance lets apps of other spaces be bound to an instance, or
// ends that.
var ShareServiceInstance = newAudited("cf.service_instance.share", 1, func(tx *Tx, in ServiceSharing) (cf.ServiceInstance, error) {
	i, found := serviceInstances.get(tx, "id", in.GUID)
	if !found {
		return i, cf.ErrNotFound.With("Service instance not found")
	}
	for _, guid := range in.Add {
		s, found := spaces.get(tx, "id", guid)
		if !found || guid == i.SpaceGUID {
			return i, cf.ErrUnprocessable.With("Unable to share service instance '%s' with spaces ['%s']. Ensure the spaces exist, that you have access to them, and that the instance is not theirs already.", i.Name, guid)
		}
		for _, other := range serviceInstancesIn(tx, guid) {
			if other.Name == i.Name && other.GUID != i.GUID {
				return i, cf.ErrUnprocessable.With("A service instance called %s already exists in %s.", i.Name, s.Name)
			}
		}
		if p, _ := servicePlans.get(tx, "id", i.PlanGUID); !planIn(tx, &p, s) {
			return i, cf.ErrUnprocessable.With("Access to service plan %s is not enabled in space %s.", p.Name, s.Name)
		}
		i.SharedSpaces = with(i.SharedSpaces, guid)
	}
	if in.Remove != "" {
		for b := range serviceBindings.each(tx, "instance", i.GUID) {
			if a, ok := apps.get(tx, "id", b.AppGUID); ok && a.SpaceGUID == in.Remove {
				return i, cf.ErrUnprocessable.With("Unbind the app %s of that space from the service instance %s first.", a.Name, i.Name)
			}
		}
		i.SharedSpaces = without(i.SharedSpaces, in.Remove)
	}
	i.UpdatedAt = in.At
	serviceInstances.put(tx, i)
	return i, nil
})
