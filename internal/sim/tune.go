package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/sim/swarm"
)

// tuning is what Node.Tune changes.
type tuning struct {
	timeouts      core.Timeouts
	retention     core.Retention
	snapshotEvery int
}

// firstTuning returns what each member starts with.
func (c *Cluster) firstTuning() tuning {
	o := &c.swarm.Limits
	return tuning{
		core.Timeouts{
			Election: o.ElectionTimeout, Heartbeat: o.HeartbeatInterval, Suspicion: o.SuspicionTimeout,
		},
		core.Retention{
			TrailingEntries: o.TrailingEntries, TrailingBytes: o.TrailingBytes,
			CatchUpBytes: o.CatchUpBytes, CatchUpScales: o.CatchUpScales,
		},
		c.swarm.SnapshotEvery,
	}
}

// tuneSome changes the timeouts and the snapshot policy of one member, or of all members.
func (c *Cluster) tuneSome(e *episode) {
	t, u := c.firstTuning(), &e.sides
	if c.site == nil && u[0] < 0.7 { // the timeouts of a shared host can't change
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
			CatchUpBytes: int64(swarm.Spread(u[7], 1, 1<<20)), CatchUpScales: u[8] < 0.5,
		}
	}
	one := c.pickMember(e)
	for _, m := range c.members {
		if m == one || e.more < 0.3 {
			m.retune(t)
		}
	}
}

// endTuning takes all tuning back, because the cluster heals.
func (c *Cluster) endTuning() {
	if c.swarm.On[swarm.Tune] {
		for _, m := range c.members {
			m.retune(c.firstTuning())
		}
	}
}

// retune does what Node.Tune does.
func (m *member) retune(t tuning) {
	if !m.up() {
		return
	}
	set := func() {
		if !m.c.firing { // the member was paused until now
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
