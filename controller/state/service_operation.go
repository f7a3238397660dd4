package state

import (
	"net/http"
	"time"

	"github.com/stackato/stackato/controller/cf"
)

// serviceOperations has a row for each thing that a broker was asked for: the
// last operation.
var serviceOperations = newTable[cf.ServiceOperation]("cf_service_operations", byGUID(),
	by("open", "Open"), by("instance", "InstanceGUID"), by("manifest", "ManifestID"))

// ServiceOperation returns the last operation on a broker, a managed service
// instance or one of its bindings.
func (v *View) ServiceOperation(guid string) (cf.ServiceOperation, bool) {
	return serviceOperations.get(v, "id", guid)
}

// OpenServiceOperations returns the operations that have something left to do.
func (v *View) OpenServiceOperations() []cf.ServiceOperation {
	return serviceOperations.list(v, "open", "open")
}

// ServiceStart begins an operation: a broker's creation or update, or that of
// one of the others with its new row, if it is created.
type ServiceStart struct {
	Operation cf.ServiceOperation `json:"operation"`
	Broker    *cf.ServiceBroker   `json:"broker,omitempty"`
	Instance  *cf.ServiceInstance `json:"instance,omitempty"`
	Binding   *cf.ServiceBinding  `json:"binding,omitempty"`

	RouteBinding *cf.RouteBinding `json:"route_binding,omitempty" since:"3"`
}

func busy(code int, title, format string, args ...any) error {
	return (&cf.Error{Status: http.StatusConflict, Code: code, Title: title}).With(format, args...)
}

// BeginServiceOperation begins what the Primary then asks of a broker.
var BeginServiceOperation = noResult(newAudited("cf.service_operation.begin", 1, func(tx *Tx, in ServiceStart) (none, error) {
	op := in.Operation
	if err := checkIdle(tx, op); err != nil {
		return none{}, err
	}
	var err error
	switch {
	case in.Broker != nil:
		op.Broker = in.Broker
		err = checkBroker(tx, *in.Broker)
	case in.Instance != nil:
		op.InstanceGUID, op.PlanGUID = in.Instance.GUID, in.Instance.PlanGUID
		err = addManagedInstance(tx, *in.Instance)
	case in.Binding != nil:
		op.InstanceGUID = in.Binding.ServiceInstanceGUID
		op.PlanGUID, err = addManagedBinding(tx, *in.Binding)
	case in.RouteBinding != nil:
		op.InstanceGUID = in.RouteBinding.ServiceInstanceGUID
		op.PlanGUID, err = addManagedRouteBinding(tx, *in.RouteBinding)
	case op.Of == cf.OfInstance:
		op.InstanceGUID = op.GUID
		op.PlanGUID, err = checkManagedInstance(tx, op)
	default:
		i, found := instanceOfBinding(tx, op.GUID)
		if !found {
			return none{}, cf.ErrNotFound.With("Service credential binding not found")
		}
		op.InstanceGUID, op.PlanGUID = i.GUID, i.PlanGUID
	}
	if err != nil {
		return none{}, err
	}
	op.State, op.Open = cf.OperationInProgress, "open"
	serviceOperations.put(tx, op)
	jobs.add(tx, cf.Job{
		Resource:  cf.Resource{GUID: op.ID, CreatedAt: op.CreatedAt, UpdatedAt: op.CreatedAt},
		Operation: op.Of + "." + op.Type, State: cf.JobProcessing, ResourceGUID: op.GUID, UserGUID: op.UserGUID,
	})
	return none{}, nil
}))

// checkIdle refuses an operation on what another one works on; what is still
// being created can be deleted.
func checkIdle(tx *Tx, op cf.ServiceOperation) error {
	last, found := serviceOperations.get(tx, "id", op.GUID)
	if !found || last.State != cf.OperationInProgress {
		return nil
	}
	if op.Type == cf.OperationDelete && last.Type == cf.OperationCreate {
		last.State = cf.OperationFailed
		serviceOperations.put(tx, last)
		tellJobs(tx, last, jobEnd{GUID: last.ID, Errors: []cf.Error{*cf.ErrUnprocessable.With("The creation was given up: a deletion was asked for meanwhile.")}, At: op.CreatedAt})
		return nil
	}
	switch op.Of {
	case cf.OfBroker:
		return cf.ErrUnprocessable.With("Cannot update a broker when other operation is already in progress")
	case cf.OfInstance:
		i, _ := serviceInstances.get(tx, "id", op.GUID)
		return errInstanceBusy(i)
	}
	return busy(90008, "CF-AsyncServiceBindingOperationInProgress", "An operation for the service binding %s is in progress.", op.GUID)
}

// tellJobs ends the job of an operation, and that of its manifest when all of
// the manifest's have succeeded or one has failed.
func tellJobs(tx *Tx, op cf.ServiceOperation, end jobEnd) {
	finishJob(tx, end)
	if op.ManifestID == "" {
		return
	}
	for other := range serviceOperations.refs(tx, "manifest", op.ManifestID) {
		if other.State == cf.OperationInProgress && len(end.Errors) == 0 {
			return
		}
	}
	end.GUID = op.ManifestID
	finishJob(tx, end)
}

func errInstanceBusy(i cf.ServiceInstance) error {
	return busy(60016, "CF-AsyncServiceInstanceOperationInProgress", "An operation for service instance %s is in progress.", i.Name)
}

// ServiceProgress is what a broker said that works on an operation.
type ServiceProgress struct {
	GUID        string  `json:"guid"`
	ID          string  `json:"id"`
	Token       *string `json:"token,omitempty"` // not nil: the broker has begun
	Description string  `json:"description,omitempty"`
	// DashboardURL of a service instance; nil leaves the old one.
	DashboardURL *string   `json:"dashboard_url,omitempty"`
	At           time.Time `json:"at"`
}

// ProgressServiceOperation notes what a broker said meanwhile.
var ProgressServiceOperation = noResult(newCommand("cf.service_operation.progress", 1, func(tx *Tx, in ServiceProgress) (none, error) {
	op, found := serviceOperations.get(tx, "id", in.GUID)
	if !found || op.ID != in.ID || op.State != cf.OperationInProgress {
		return none{}, nil
	}
	op.Description, op.UpdatedAt = in.Description, in.At
	if in.Token != nil {
		op.Polling, op.Token = true, *in.Token
		if j, ok := jobs.get(tx, "id", op.ID); ok && j.State == cf.JobProcessing {
			j.State, j.UpdatedAt = cf.JobPolling, in.At
			jobs.put(tx, j)
		}
	}
	serviceOperations.put(tx, op)
	if i, ok := serviceInstances.get(tx, "id", op.GUID); ok && in.DashboardURL != nil {
		i.DashboardURL = *in.DashboardURL
		serviceInstances.put(tx, i)
	}
	return none{}, nil
}))

// ServiceEnd is how an operation ended.
type ServiceEnd struct {
	GUID        string    `json:"guid"`
	ID          string    `json:"id"`
	Error       *cf.Error `json:"error,omitempty"` // nil: it succeeded
	Description string    `json:"description,omitempty"`
	// Orphan: the broker may keep what failed, and has to remove it.
	Orphan   bool     `json:"orphan,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	Catalog  *Catalog `json:"catalog,omitempty"` // of a broker
	// Of a service instance; nil leaves the old one.
	DashboardURL *string `json:"dashboard_url,omitempty"`
	// Of a binding, as in cf.ServiceBinding and cf.RouteBinding.
	RouteServiceURL string       `json:"route_service_url,omitempty" since:"3"`
	Credentials     cf.Secret    `json:"credentials,omitempty"`
	SyslogDrainURL  string       `json:"syslog_drain_url,omitempty"`
	Logins          cf.SecretMap `json:"logins,omitempty"`
	At              time.Time    `json:"at"`
}

// EndServiceOperation ends an operation, or says that a broker has removed what
// was left of a failed one. Of an operation that is over it does nothing.
var EndServiceOperation = noResult(newCommand("cf.service_operation.end", 1, func(tx *Tx, in ServiceEnd) (none, error) {
	op, found := serviceOperations.get(tx, "id", in.GUID)
	if !found || op.ID != in.ID || op.Open == "" {
		return none{}, nil
	}
	if op.Orphan() { // the broker has removed it
		op.Open = ""
		if _, bound := instanceOfBinding(tx, op.GUID); bound || serviceInstances.has(tx, "id", op.GUID) {
			serviceOperations.put(tx, op)
		} else {
			serviceOperations.remove(tx, "id", op.GUID)
		}
		return none{}, nil
	}
	if in.Error == nil && op.Of == cf.OfBroker {
		if err := checkBroker(tx, *op.Broker); err != nil {
			in.Error = err.(*cf.Error) //nolint:errorlint // it returns no other
		}
	}
	end := jobEnd{GUID: op.ID, Warnings: in.Warnings, At: in.At}
	op.State, op.Open, op.Description, op.UpdatedAt = cf.OperationSucceeded, "", in.Description, in.At
	op.Parameters, op.Token, op.Polling = nil, "", false
	if in.Error != nil {
		op.State, op.Description, end.Errors = cf.OperationFailed, in.Error.Detail, []cf.Error{*in.Error}
		if in.Orphan {
			op.Open = "open"
		}
	}
	serviceOperations.put(tx, op)
	tellJobs(tx, op, end)
	switch {
	case op.Of == cf.OfBroker:
		serviceOperations.remove(tx, "id", op.GUID)
		if in.Error == nil {
			b := *op.Broker
			if old, known := serviceBrokers.get(tx, "id", b.GUID); known {
				b.Metadata = old.Metadata
			}
			serviceBrokers.put(tx, b)
			putCatalog(tx, b, *in.Catalog, in.At)
		}
	case in.Error != nil:
	case op.Of == cf.OfInstance:
		changeManagedInstance(tx, op, in)
	default:
		changeManagedBinding(tx, op, in)
	}
	return none{}, nil
}))
