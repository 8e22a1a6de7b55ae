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

// Health summarizes the health of a whole cluster, as shown by raftctl and the admin web page. Its size does not grow
// with the number of groups.
type Health struct {
	// Quorum is true if the directory group, which records the cluster's processes and groups, has answered. Otherwise
	// this report is based on a local copy of those records, which may be stale.
	Quorum bool
	// Spare is how many more voters can fail before some group becomes unavailable. That includes the directory group.
	Spare int
	// Processes counts the processes by state: "up", "failed", "silent" (not answering) and "dead" (silent for
	// Options.DeadAfter). Groups counts the groups by state: "ok", "creating", "deleting", "unlisted", "unconfirmed",
	// "degraded" and "unavailable". Every key is always present, and later releases may add keys.
	Processes, Groups map[string]int
	// Problems and Warnings identify groups by name, not by ID. HostFinding.Groups is 0 if no group is affected.
	Problems, Warnings []node.HostFinding

	// Paused is true if an operator has paused repair and balancing.
	Paused bool
	// Moves is how many moves of replicas and leaders are under way or planned.
	Moves int
}

// OK reports whether the cluster has no problems. It is safe to stop one process if h.OK() && h.Spare > 0.
func (h Health) OK() bool { return h.Quorum && len(h.Problems) == 0 }

// Health collects the health of all replicas from all processes. It needs no quorum, and does not wake quiescent
// groups. It takes at most five seconds, or ten if another call is in progress, and fails only if ctx ends first. Its
// cost grows with the number of groups, so call it once per metrics scrape, not once per request.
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
