// Package filesystem offers directories that apps share. There is no server: nodes keep them (agent/fence/volume) and attach them to
// the containers of those who are bound.
package filesystem

import (
	"fmt"

	"github.com/stackato/stackato/services/engine"
)

// Engine has nothing to do where others talk to a server.
type Engine struct{ engine.NoServer }

var _ engine.Engine = Engine{}

// Describe says what is offered.
func (Engine) Describe() engine.Offering {
	plan := func(name string, size int) engine.Plan {
		return engine.Plan{
			ID: "stackato-filesystem-" + name, Name: name, Description: fmt.Sprintf("a directory for %d MB of files", size),
			Limits: engine.Limits{SizeMB: size},
		}
	}
	return engine.Offering{
		ID: "stackato-filesystem", Name: "filesystem", Role: "filesystem", Tags: []string{"filesystem", "volume"},
		Description: "A directory that all instances of bound apps share", UID: 2000, Files: true, Copies: true,
		Plans: []engine.Plan{plan("free", 512), plan("large", 5120)},
	}
}
