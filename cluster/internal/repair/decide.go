package repair

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Policy holds the delays before the cluster reacts to changes among its processes.
type Policy struct {
	// DeadAfter is how long a process may be away before its replicas are replaced.
	DeadAfter time.Duration
	// SteadyAfter is how long all processes must have been answering before the cluster is rebalanced. It keeps a
	// rolling restart from causing moves.
	SteadyAfter time.Duration
}

// Decision says which repairs are allowed now.
type Decision struct {
	// Heard lists the processes that answered. Only they are asked about their replicas, or given new ones.
	Heard     []raft.PeerID
	Drained   []raft.PeerID
	Dead      []raft.PeerID
	NoLeaders []raft.PeerID
	// Crashing lists the processes that have been in a crash loop for DeadAfter, whether or not they answer now.
	Crashing []raft.PeerID
	// Restarting lists the processes that restart often, even if they become steady in between. It affects no plan,
	// because polls can't distinguish a slow crash loop from an operator's restarts.
	Restarting []raft.PeerID
	// Gone lists the dead processes that have not answered once for DeadAfter. Only these may be forgotten: any other
	// is likely to join again, and would then have no record of its crashes.
	Gone []raft.PeerID
	// Full lists the processes that report [Pulse.Full].
	Full []raft.PeerID

	// Repair is true if the repair loop may change groups, for example to replace lost replicas.
	Repair bool
	// Even is true if replicas and leaders may be moved just to even out the load.
	Even        bool
	Partitioned bool // a network partition is suspected, so nothing is changed
	// Waiting says why repairs or rebalancing are delayed. It contains no elapsed time, so the text changes only when
	// the reason does.
	Waiting string
}

// Decide returns which repairs are allowed, given the health of the processes. Call [Watch.See] on them first.
func (p Policy) Decide(processes []Process, paused bool) (d Decision) {
	var silent, unsteady []raft.PeerID
	for _, q := range processes {
		if q.Drained {
			d.Drained = append(d.Drained, q.ID)
		}
		if q.NoLeaders {
			d.NoLeaders = append(d.NoLeaders, q.ID)
		}
		if q.recentRestarts >= frequentRestarts {
			d.Restarting = append(d.Restarting, q.ID)
		}
		if q.Heard {
			d.Heard = append(d.Heard, q.ID)
		}
		if q.Pulse.Full {
			d.Full = append(d.Full, q.ID)
		}
		switch {
		case q.loops(p.DeadAfter) && q.Away >= p.DeadAfter:
			d.Crashing = append(d.Crashing, q.ID)
		case !q.Heard && q.Away >= p.DeadAfter:
			d.Dead = append(d.Dead, q.ID)
			if q.For >= p.DeadAfter {
				d.Gone = append(d.Gone, q.ID)
			}
		// A process that was taken out of service does not delay rebalancing, whatever its health.
		case q.Drained:
		case !q.Heard:
			silent = append(silent, q.ID)
		case q.For < p.SteadyAfter:
			unsteady = append(unsteady, q.ID)
		}
	}
	partition := suspectPartition(processes, p.SteadyAfter)
	d.Partitioned = partition != ""
	switch {
	case paused:
		d.Waiting = "repair is paused"
	case d.Partitioned:
		d.Waiting = partition + ", which may be a network partition, so nothing is moved; start the " +
			"silent processes, or drain those that are gone for good"
	case len(silent) > 0:
		d.Repair = true
		d.Waiting = fmt.Sprintf("no answer from %s; a process loses its replicas after %v of silence",
			list(silent), p.DeadAfter)
	case len(unsteady) > 0:
		d.Repair = true
		d.Waiting = fmt.Sprintf("nothing is rebalanced until every process has answered for %v; waiting for %s",
			p.SteadyAfter, list(unsteady))
	default:
		d.Repair, d.Even = true, true
	}
	return d
}

// Same reports whether both decisions allow the same repairs.
func (d Decision) Same(other Decision) bool {
	return d.Repair == other.Repair && d.Even == other.Even && slices.Equal(d.Heard, other.Heard) &&
		slices.Equal(d.Drained, other.Drained) && slices.Equal(d.Dead, other.Dead) &&
		slices.Equal(d.NoLeaders, other.NoLeaders) && slices.Equal(d.Crashing, other.Crashing) &&
		slices.Equal(d.Gone, other.Gone)
}

// suspectPartition describes a likely network partition, or returns "". A partition is likely if two or more processes
// are silent, and make up a whole zone or at least a third of the cluster.
//
// Processes marked as out of service (drained) are ignored, which lets an operator unblock repair. Restarts don't
// suggest a partition, so a process in a crash loop counts as silent only after the grace period.
func suspectPartition(processes []Process, grace time.Duration) string {
	var silent []raft.PeerID
	total, size, heard := 0, map[string]int{}, map[string]bool{}
	for _, p := range processes {
		present := p.Heard || p.loops(grace)
		heard[p.Zone] = heard[p.Zone] || present
		// A dead process whose replicas were replaced is about to be forgotten, and the probes already let the next process go.
		if p.Drained || (p.wasDead && p.IsVacant) {
			continue
		}
		total++
		size[p.Zone]++
		if !present {
			silent = append(silent, p.ID)
		}
	}
	if len(silent) > 1 && 3*len(silent) >= total {
		return fmt.Sprintf("%d of %d processes are silent (%s)", len(silent), total, list(silent))
	}
	for _, p := range processes {
		if p.Zone != "" && size[p.Zone] > 1 && !heard[p.Zone] {
			return fmt.Sprintf("all processes of zone %q are silent", p.Zone)
		}
	}
	return ""
}

// maxListed limits the IDs in a message, so that it fits in a line or two.
const maxListed = 5

func list(ids []raft.PeerID) string {
	var names []string
	for _, id := range ids[:min(len(ids), maxListed)] {
		names = append(names, string(id))
	}
	if len(ids) > maxListed {
		names = append(names, "...")
	}
	return strings.Join(names, ", ")
}
