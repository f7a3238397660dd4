// Package harbor offers TCP and UDP ports for apps. There is no server: an instance is a route, which every router serves.
package harbor

import "github.com/stackato/stackato/services/engine"

// Engine describes the offering; the broker manages its routes.
type Engine struct{ engine.NoServer }

// Describe says what is offered.
func (Engine) Describe() engine.Offering {
	return engine.Offering{
		ID: "stackato-harbor", Name: "harbor", Role: "harbor", Tags: []string{"harbor", "tcp", "udp"},
		Description: "A public TCP and UDP port that leads to the bound apps", Port: true,
		Plans: []engine.Plan{{ID: "stackato-harbor-free", Name: "free", Description: "one port on every router"}},
	}
}
