package swarm

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// Hosts holds the random parameters for the part of a run in which several Raft groups share each machine.
type Hosts struct {
	// Groups holds each group's parameters. Those that concern machines and links are the same in all groups.
	Groups []Swarm
	// Sleepless is a bit mask of the machines that send no host-to-host heartbeats. Their groups must keep sending Raft
	// heartbeats even when idle.
	Sleepless uint
	// Fills makes the first group write large commands, to fill the log that all groups share. That tests garbage
	// collection, which must copy the other groups' entries out of old segments.
	Fills bool
	// Gap is the mean time between the faults that are specific to machines with several groups, such as a full shared
	// log.
	Gap time.Duration
}

// GroupSeed returns the seed of one of the groups on the hosts.
func GroupSeed(seed uint64, group int) uint64 {
	return checkers.Mix(checkers.Mix(seed^0x4057) + uint64(group))
}

// GroupID returns the id of one of the groups on the hosts.
func GroupID(group int) raft.GroupID { return raft.GroupID(fmt.Sprintf("g%d", group)) }

// DrawHosts derives from seed the parameters for simulating several Raft groups on shared machines.
func DrawHosts(seed uint64) Hosts {
	r := NewStream(seed, 13)
	machines, groups := [...]int{3, 3, 3, 4, 4, 5}[r.Pick(6)], r.Number(1, 8)
	common := Draw(GroupSeed(seed, -1))
	common.shareMachines(r, groups)
	h := Hosts{Gap: r.Between(2*common.Election, 20*common.Election), Fills: r.Chance(0.4)}
	if some, which := r.Chance(0.1), r.Pick(machines); some {
		h.Sleepless = 1 << which
	}
	for i := range groups {
		w := common
		w.Limits.Group = GroupID(i)
		w.drawTenant(NewStream(GroupSeed(seed, i), 13), machines, i == 0 && h.Fills)
		h.Groups = append(h.Groups, w)
	}
	return h
}

// shareMachines adapts one group's parameters for several groups on the same machines. It makes faults rarer, because
// each group's faults also hit the others, and the groups need time to become quiescent between faults.
func (w *Swarm) shareMachines(r *Stream, groups int) {
	w.Length = r.Between(12*w.Election, 32*w.Election)
	w.Heartbeat = w.Election / time.Duration(4+r.Pick(3))
	w.Limits.HeartbeatInterval, w.Limits.SuspicionTimeout = w.Heartbeat, 3*w.Heartbeat
	rarer := time.Duration(groups * r.Number(1, 8))
	for c := range Classes {
		// Make each kind of fault rarer, except backup restores and unscheduled snapshots. Those two affect only one
		// group, not the whole machine.
		if c != Restore && c != Snap {
			w.Gap[c] *= rarer
		}
	}
	// Snapshot damage is injected only when a member restarts. Raise its probability to make up for the lower crash
	// rate set above.
	w.Rate[Damage] = max(w.Rate[Damage], 0.3)
	for _, c := range []Class{Delay, Duplicate, SlowApply} {
		w.Span[c] = min(w.Span[c], 4*w.Election)
	}
	for _, c := range []Class{Away, Suspend, SetClock, Forged} {
		w.On[c] = false
	}
	w.Hostile, w.LinkBytesPerSecond, w.SnapshotPadding, w.AuditRate = Hostile{}, 0, 0, 0
	w.SegmentBytes = r.Number(2048, 3072)
}

// drawTenant randomly chooses the size and workload of one of several groups that share machines. Most groups are idle
// most of the time.
func (w *Swarm) drawTenant(r *Stream, machines int, fills bool) {
	w.Members = [...]int{1, 2, 3, 3, 3, 3, 3, machines, machines, machines}[r.Pick(10)]
	w.Clients, w.Visitors, w.Watcher = r.Pick(3), r.Pick(8)/7, false
	w.ThinkTime = r.Between(w.Election, 20*w.Election)
	// Sometimes use one client that reads about twice per election timeout, so that reads arrive around the time when a
	// lease expires.
	if reads := r.Chance(0.3); reads && w.Leases.On {
		w.Clients, w.ReadShare, w.FollowLeader, w.ThinkTime = 1, 0.9, 0.8, w.Election/2
	}
	if fills {
		w.Clients, w.Visitors, w.SnapshotEvery, w.Limits.TrailingEntries = 0, 0, r.Number(3, 8), 0
		w.MakeRoom(w.SegmentBytes)
	}
	if works := r.Chance(0.2); !works {
		w.Leases.Work = 0
	}
	m := &w.Membership
	m.Spares, m.Moves, m.Lost = machines-w.Members, 0, false
	m.Changes = r.Chance(0.6) && m.Changes
	m.Gap = r.Between(2*w.Election, 20*w.Election)
}
