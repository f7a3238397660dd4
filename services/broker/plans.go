package broker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"code.cloudfoundry.org/brokerapi/v13/domain"

	"github.com/stackato/stackato/services/engine"
)

// Plans is what operators make of the plans, by service and plan: null takes one
// away. What stands below serverPlan is about the servers that instances share.
type Plans map[string]map[string]*struct {
	MemoryMB    int `json:"memory_mb"`
	SizeMB      int `json:"size_mb"`
	Connections int `json:"connections"`
	Units       int `json:"units"`
}

const serverPlan = "server"

// ParsePlans reads the setting; without a usable one the plans are as released.
func ParsePlans(setting []byte) (p Plans) {
	_ = json.Unmarshal(setting, &p) // it was checked when it was set
	return p
}

// Apply returns the offering as operators want it.
func (p Plans) Apply(o engine.Offering) engine.Offering {
	o.Plans = slices.Clone(o.Plans)
	for _, name := range slices.Sorted(maps.Keys(p[o.Name])) {
		want := p[o.Name][name]
		i := slices.IndexFunc(o.Plans, func(plan engine.Plan) bool { return plan.Name == name })
		switch {
		case name == serverPlan && want != nil:
			change(&o.Server, want.MemoryMB, 0, want.Connections)
			continue
		case want == nil && i >= 0:
			o.Withdrawn = append(o.Withdrawn, o.Plans[i])
			o.Plans = slices.Delete(o.Plans, i, i+1)
			continue
		case want == nil:
			continue
		case i < 0:
			i = len(o.Plans)
			o.Plans = append(o.Plans, engine.Plan{ID: o.ID + "-" + name, Name: name})
		}
		plan := &o.Plans[i]
		change(&plan.Limits, want.MemoryMB, want.SizeMB, want.Connections)
		plan.Units = want.Units
		plan.Description = cmp.Or(strings.Join(facts(*plan), ", "), plan.Description, name)
	}
	return o
}

func change(l *engine.Limits, memory, size, connections int) {
	for to, n := range map[*int]int{&l.MemoryMB: memory, &l.SizeMB: size, &l.Connections: connections} {
		if n > 0 {
			*to = n
		}
	}
}

// facts are the limits and the price of a plan, for people.
func facts(p engine.Plan) (out []string) {
	add := func(n int, what string) {
		if n > 0 {
			out = append(out, fmt.Sprint(n, " ", what))
		}
	}
	add(p.SizeMB, "MB of data")
	add(p.MemoryMB, "MB of memory")
	add(p.Connections, "connections")
	add(p.Replicas, "copies")
	add(p.Units, "units a month")
	return out
}

// catalogPlan is a plan as the Open Service Broker API describes it.
func catalogPlan(p engine.Plan) domain.ServicePlan {
	out := domain.ServicePlan{
		ID: p.ID, Name: p.Name, Description: p.Description, Free: new(p.Units == 0), MaximumPollingDuration: new(int(copyWithin / time.Second)),
		Metadata: &domain.ServicePlanMetadata{Bullets: facts(p)},
	}
	if p.Units > 0 {
		out.Metadata.Costs = []domain.ServicePlanCost{{Amount: map[string]float64{"units": float64(p.Units)}, Unit: "MONTHLY"}}
	}
	return out
}
