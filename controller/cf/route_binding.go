package cf

// RouteBinding binds a route service to a route: a user-provided service instance that has a RouteServiceURL, or a managed one.
type RouteBinding struct {
	Resource
	Metadata
	RouteGUID           string `json:"route_guid"`
	ServiceInstanceGUID string `json:"service_instance_guid"`

	// What a broker has given for this binding; Logins are sealed for its GUID.
	RouteServiceURL string    `json:"route_service_url,omitempty" since:"3"`
	Logins          SecretMap `json:"logins,omitempty" since:"3"`
}
