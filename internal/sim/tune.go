package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/sim/swarm"
)

// tuning holds the settings that Node.Tune can change on a running member.
type tuning struct {
	timeouts      core.Timeouts
	retention     core.Retention
	snapshotEvery int
}

// firstTuning returns the timeouts, log retention and snapshot interval with which every member starts.
func (c *Cluster) firstTuning() tuning {
	o := &c.swarm.Limits
	return tuning{
		core.Timeouts{
			Election: o.ElectionTimeout, Heartbeat: o.HeartbeatInterval, Suspicion: o.SuspicionTimeout,
		},
		core.Retention{
			TrailingEntries: o.TrailingEntries, TrailingBytes: o.TrailingBytes,
			CatchUpBytes: o.CatchUpBytes, CatchUpScales: o.CatchUpScales, KeepsForLagging: o.KeepsForLagging,
			SnapshotFirst: o.SnapshotFirst,
		},
		c.swarm.SnapshotEvery,
	}
}

// tuneSome gives one member, or all members, random timeouts and snapshot settings.
func (c *Cluster) tuneSome(e *episode) {
	t, u := c.firstTuning(), &e.sides
	// Change timeouts only if each member has its own machine. A node.Host that runs several groups has fixed timeouts.
	if c.site == nil && u[0] < 0.7 {
		longer := swarm.Spread(u[1], 1, swarm.MostTuned)
		pace := swarm.Spread(u[2], 0.5, longer)
		t.timeouts = core.Timeouts{
			Election:  time.Duration(longer * float64(t.timeouts.Election)),
			Heartbeat: time.Duration(pace * float64(t.timeouts.Heartbeat)),
			Suspicion: time.Duration(max(pace, 1) * float64(t.timeouts.Suspicion)),
		}
	}
	if c.swarm.Snapshots && u[3] < 0.7 {
		t.snapshotEvery = max(t.snapshotEvery/2, 4) << swarm.Scale(u[4], 3)
		t.retention = core.Retention{
			TrailingEntries: swarm.Scale(u[5]*u[5], 50), TrailingBytes: int64(swarm.Spread(u[6], 1, 1<<16)),
			CatchUpBytes: int64(swarm.Spread(u[7], 1, 1<<20)), CatchUpScales: u[8] < 0.5, SnapshotFirst: t.retention.SnapshotFirst,
		}
	}
	one := c.pickMember(e)
	for _, m := range c.members {
		if m == one || e.more < 0.3 {
			m.retune(t)
		}
	}
}

// endTuning restores every member's initial timeouts and snapshot settings when the faults end.
func (c *Cluster) endTuning() {
	if c.swarm.On[swarm.Tune] {
		for _, m := range c.members {
			m.retune(c.firstTuning())
		}
	}
}

// retune changes a running member's timeouts, log retention and snapshot interval, like Node.Tune.
func (m *member) retune(t tuning) {
	if !m.up() {
		return
	}
	set := func() {
		// A paused member may get here after fault injection has ended, when it must use its initial settings.
		if !m.c.firing {
			t = m.c.firstTuning()
		}
		m.note("tune", uint64(t.timeouts.Election), uint64(t.timeouts.Heartbeat),
			uint64(t.retention.TrailingEntries), uint64(t.snapshotEvery))
		m.LongestTimeout = max(m.LongestTimeout, t.timeouts.Election)
		m.in.Tune = &decide.Tuning{Timeouts: t.timeouts, Retention: t.retention}
		m.snapshots.SetPolicy(t.snapshotEvery)
	}
	m.call(func() { m.input(set) })
}
