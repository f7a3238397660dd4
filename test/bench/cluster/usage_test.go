package cluster

import (
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	nodes "github.com/stackato/stackato/test/cluster"
)

// cost is what a program uses: resident memory now, CPU time so far.
type cost struct {
	rssMiB float64
	// privateMiB is the part of it that no file backs, and that the kernel therefore cannot reclaim.
	privateMiB float64
	cpu        time.Duration
}

// usage sums up the programs of a node from /proc.
func usage(b *testing.B, n *nodes.Node) map[string]cost {
	b.Helper()
	out := map[string]cost{}
	for _, program := range []string{"stackato-agent", "consul", "nomad", "dockerd", "containerd"} {
		pids, err := n.PIDs(program)
		must(b, err)
		var sum cost
		for _, pid := range pids {
			one, err := costOf(pid)
			must(b, err)
			sum.rssMiB += one.rssMiB
			sum.privateMiB += one.privateMiB
			sum.cpu += one.cpu
		}
		if len(pids) > 0 {
			out[program] = sum
		}
	}
	return out
}

func costOf(pid int) (c cost, err error) {
	var size, resident, shared float64 // pages
	if err := scan(fmt.Sprintf("/proc/%d/statm", pid), &size, &resident, &shared); err != nil {
		return c, err
	}
	page := float64(os.Getpagesize()) / (1 << 20)
	// The CPU clock of the process, see clock_getcpuclockid(3). /proc counts in hundredths of a second: too coarse for one that is idle.
	var used unix.Timespec
	err = unix.ClockGettime(int32(^pid<<3|2), &used)
	return cost{resident * page, (resident - shared) * page, time.Duration(used.Nano())}, err
}

func scan(file string, values ...any) error {
	text, err := os.ReadFile(file)
	if err == nil {
		_, err = fmt.Sscan(string(text), values...)
	}
	return err
}

func percent(before, after cost, d time.Duration) float64 {
	return 100 * float64(after.cpu-before.cpu) / float64(d)
}
