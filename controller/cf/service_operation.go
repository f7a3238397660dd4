package cf

import "time"

// What a service operation is about.
const (
	OfBroker   = "service_broker"
	OfInstance = "service_instance"
	OfBinding  = "service_binding" // of an app, a key or a route
)

// Types of service operations.
const (
	OperationCreate = "create"
	OperationUpdate = "update"
	OperationDelete = "delete"
)

// States of service operations.
const (
	OperationInProgress = "in progress"
	OperationSucceeded  = "succeeded"
	OperationFailed     = "failed"
)

// ServiceOperation is the last thing that was asked of a broker for one of the
// above, with its progress. Its GUID is that of the thing.
type ServiceOperation struct {
	Resource
	Of          string `json:"of"`
	Type        string `json:"type"`
	State       string `json:"state"`
	Description string `json:"description,omitempty"`
	// ID is the GUID of the job that tells of the end, and tells operations of
	// one thing apart.
	ID       string `json:"id"`
	UserGUID string `json:"user_guid,omitempty"`
	// ManifestID is the GUID of the job that applies a manifest and waits for all
	// operations with it.
	ManifestID string `json:"manifest_id,omitempty"`
	// Open is "open" while there is something left to do: also after a failure,
	// if the broker may keep what nobody will use.
	Open string `json:"open,omitempty"`
	// InstanceGUID and PlanGUID outlive a binding that is gone.
	InstanceGUID string `json:"instance_guid,omitempty"`
	PlanGUID     string `json:"plan_guid,omitempty"`
	// Parameters are the user's, sealed for the thing's GUID.
	Parameters Secret `json:"parameters,omitempty"`
	// Polling: the broker works on it, and calls it Token.
	Polling bool   `json:"polling,omitempty"`
	Token   string `json:"token,omitempty"`
	// Change is what an update makes of a service instance, Broker what a broker
	// becomes when its catalog has been read.
	Change ServiceChange  `json:"change,omitzero"`
	Broker *ServiceBroker `json:"broker,omitempty"`
}

// ServiceChange is what an update of a managed service instance changes; zero
// values change nothing.
type ServiceChange struct {
	Name        string          `json:"name,omitempty"`
	Tags        *[]string       `json:"tags,omitempty"`
	PlanGUID    string          `json:"plan_guid,omitempty"`
	Maintenance MaintenanceInfo `json:"maintenance,omitzero"`
}

// Orphan reports whether the operation failed but the broker may keep something
// that has to be removed there.
func (o *ServiceOperation) Orphan() bool { return o.Open != "" && o.State == OperationFailed }

// Deadline is when a broker that still works on it is taken for lost.
func (o *ServiceOperation) Deadline(p ServicePlan) time.Time {
	most := 7 * 24 * time.Hour
	if d := time.Duration(p.PollingSeconds) * time.Second; d > 0 && d < most {
		most = d
	}
	return o.CreatedAt.Add(most)
}
