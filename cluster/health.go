package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Health is the verdict on a whole cluster that raftctl and the page show. Its size does not grow
// with the number of groups.
type Health struct {
	// Quorum is true if the directory group has answered. Otherwise the verdict is based on this process's copy of its
	// state.
	Quorum bool
	// Spare is how many more voters the weakest group can lose. The directory group is included.
	Spare int
	// Processes counts the processes in each state: up, failed, silent, and dead, which is silent for
	// Options.DeadAfter. Groups counts the groups: ok, creating, deleting, unlisted, unconfirmed,
	// degraded and unavailable. All keys are always there, and later releases may add some.
	Processes, Groups map[string]int
	// Problems and Warnings identify groups by name. Groups is 0 in a finding that is not about groups.
	Problems, Warnings []node.HostFinding

	// Paused is true if an operator has paused repair and balancing.
	Paused bool
	// Moves is how many moves of replicas and leaders are under way or planned.
	Moves int
}

// OK reports whether there is no problem. If so, and Spare is not 0, a process may be stopped.
func (h Health) OK() bool { return h.Quorum && len(h.Problems) == 0 }

// Health asks all processes how their replicas are. It wakes no group and needs no quorum. It takes
// five seconds at most, or ten if another call is under way, and fails only if ctx ends first. Its
// cost grows with the number of groups: call it for each scrape, not for each request.
func (c *Cluster) Health(ctx context.Context) (Health, error) {
	v, err := clusterhealth.Unwrap(c).Look(ctx, time.Now())
	if err != nil {
		return Health{}, callError("health", "", raft.NotAppended, err)
	}
	h := Health{
		Quorum: v.Directory.Quorum, Spare: v.Health.Spare, Groups: maps.Clone(v.Health.Groups),
		Processes: map[string]int{
			adminjson.Up: 0, adminjson.Failed: 0, adminjson.Silent: 0, adminjson.Dead: 0,
		},
		Problems: findingsOf(v.Health.Problems), Warnings: findingsOf(v.Health.Warnings),
		Paused: v.Repair.Paused, Moves: len(v.Repair.Moves) + v.Repair.Pending,
	}
	for _, p := range v.Processes {
		h.Processes[p.State]++
	}
	return h, nil
}

func findingsOf(list []adminjson.HostFinding) (out []node.HostFinding) {
	for _, f := range list {
		out = append(out, node.HostFinding{
			Finding: node.Finding(f.Finding), Groups: f.Groups, Examples: slices.Clone(f.Examples),
		})
	}
	return out
}
