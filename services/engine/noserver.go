package engine

import "context"

// NoServer is embedded by engines that have no server to talk to. Its methods do nothing.
type NoServer struct{}

// Check implements Engine.
func (NoServer) Check(context.Context, Server) error { return nil }

// Provision implements Engine.
func (NoServer) Provision(context.Context, Server, Instance) error { return nil }

// Deprovision implements Engine.
func (NoServer) Deprovision(context.Context, Server, Instance) error { return nil }

// Bind implements Engine. The broker makes the credentials.
func (NoServer) Bind(context.Context, Server, Instance, Binding) (Credentials, error) {
	return Credentials{}, nil
}

// Unbind implements Engine.
func (NoServer) Unbind(context.Context, Server, Instance, Binding) error {
	return nil
}

// Enforce implements Engine.
func (NoServer) Enforce(context.Context, Server, Instance) (Usage, error) {
	return Usage{}, nil
}
