package broker

import (
	"context"
	"fmt"
	"strings"

	"github.com/stackato/stackato/services/engine"
)

// spareMB is the disk space that a server needs beside its data, for logs of writes and the like.
const spareMB = 512

// diskLimitMB bounds the files of a server that has one instance. It is a backstop behind the engine's own
// limit, and leaves room to rewrite the data and to copy them before an upgrade. A shared server has none (ADR 0036).
func diskLimitMB(l engine.Limits) int {
	if l.SizeMB == 0 {
		return 0
	}
	return 4*l.SizeMB + 2*spareMB
}

// withRoom picks as many of the candidates as a plan needs, in their order, leaving out those whose disk could not hold
// it. Nodes that do not answer are the last choice.
func withRoom(ctx context.Context, nodes Nodes, candidates []Node, role string, p engine.Plan) ([]Node, error) {
	var good, silent []Node
	var full []string
	want, need := max(p.Replicas, 1), p.SizeMB+spareMB
	for _, n := range candidates {
		switch free, err := nodes.FreeMB(ctx, n.ID, role); {
		case err != nil:
			silent = append(silent, n)
		case free < need:
			full = append(full, fmt.Sprintf("%s has %d MB", n.Name, free))
		default:
			if good = append(good, n); len(good) == want {
				return good, nil
			}
		}
	}
	if good = append(good, silent...); len(good) >= want {
		return good[:want], nil
	}
	return nil, engine.Refuse("plan %s needs %d MB of free disk space, and %s: choose a smaller plan, or ask an operator for a larger disk or another node with the role %s",
		p.Name, need, strings.Join(full[:min(len(full), mostNamed)], ", "), role)
}
