package sim

import (
	"slices"
	"time"

	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/sim/swarm"
)

// mode selects how a read is served: by leader lease, with bounded staleness or, for the zero value, by read index. It
// mirrors the options of node.Read.
type mode struct {
	lease    bool
	maxStale time.Duration
}

// drawMode randomly chooses a read mode: read index, lease, or bounded staleness. It always consumes three random
// numbers, so that the rest of the random sequence is unaffected.
func (c *Cluster) drawMode(draw *swarm.Stream) mode {
	l := &c.swarm.Leases
	local, lease, stale := draw.Chance(l.Local), draw.Chance(0.6), draw.Unit()
	switch {
	case !l.On || !local:
		return mode{}
	case lease:
		return mode{lease: true}
	}
	longest := float64(l.MaxStale)
	return mode{maxStale: time.Duration(swarm.Spread(stale, longest/10, longest))}
}

// readIn starts a read in the given mode. The member serves it locally if it has a lease or a fresh enough state, as
// the mode allows, and otherwise asks the leader.
func (c *Cluster) readIn(by mode, cl *client, m *member, key int) *op {
	o := c.newOp(cl, m, key, false)
	if m.refusesCalls(o) {
		return o
	}
	if by == (mode{}) {
		m.note("read", o.Serial)
		m.askLeader(o, by)
		return o
	}
	m.note("read locally", o.Serial, uint64(by.maxStale))
	m.reader(func() {
		slow, wait := m.leaseDraw.Chance(0.2), m.leaseDraw.Wait(c.swarm.Heartbeat)
		at, now, wall := c.now, m.clock(), m.wallClock()
		// Simulate a reader that is preempted between reading the clocks and using those readings.
		if slow {
			m.after(wait, func() { m.readLocally(by, o, at, now, wall) })
			return
		}
		m.readLocally(by, o, at, now, wall)
	})
	return o
}

// readLocally serves a read locally if a lease or the staleness limit allows it, and otherwise asks the leader. The
// read's start is given in simulator time (at), and on the member's monotonic (now) and wall clocks.
func (m *member) readLocally(by mode, o *op, at, now time.Duration, wall time.Time) {
	n := &m.c.report.Leases
	i, ok := m.machine.Readable.Lease(now, wall)
	if by.maxStale > 0 {
		i, ok = m.machine.Readable.Within(by.maxStale, now, wall)
	}
	switch {
	case !ok:
		n.Asked++
		m.askLeader(o, by)
		return
	case by.maxStale > 0:
		n.Stale++
		m.c.history.MayBeStale(&o.Op, at-m.atMost(by.maxStale))
	default:
		n.Local++
	}
	m.answered(o)
	o.served(i)
	err := m.machine.Applied.Add(&decide.Read{Caller: o, Until: i})
	m.c.check(err == nil, "I21 one outcome", "m%d refuses a read: %v", m.Index, err)
}

// askLeader queues a read that needs a read index from the leader.
func (m *member) askLeader(o *op, by mode) {
	m.call(func() {
		m.in.Reads = append(m.in.Reads, &decide.Read{Caller: o, Lease: by.lease})
		m.arrived()
	})
}

// awaitLocalReads waits until the leader holds a lease, if it uses leases, and every member knows that its state is at
// most one election timeout old.
func (c *Cluster) awaitLocalReads(deadline time.Duration) {
	if !c.swarm.Leases.On {
		return
	}
	c.await("the leader holds a lease", func() bool {
		l := c.leader()
		return l != nil && (l.HoldsLease() ||
			(!l.levels.WantsTenure && !c.swarm.Leases.LeaseReads(l.Index)))
	}, deadline)
	c.await("every state is known to be fresh", func() bool {
		return !slices.ContainsFunc(c.fullMembers(), func(m *member) bool {
			if !m.up() {
				return true
			}
			_, fresh := m.machine.Readable.Within(c.swarm.Election, m.clock(), m.wallClock())
			return !fresh
		})
	}, deadline)
}

// atMost returns an upper bound on the real time in which the member's monotonic clock advances by d. It allows for
// drift, and for an undetected machine suspension of up to twice Readable.Tolerance.
func (m *member) atMost(d time.Duration) time.Duration {
	return time.Duration(float64(d+2*m.machine.Readable.Tolerance())/m.rate) + 2
}

// reader runs the read f outside the member's event loop, as an application goroutine would. If the process is paused,
// f runs when it resumes, possibly before the event loop does. That tests whether a read notices on its own that the
// lease has expired.
func (m *member) reader(f func()) {
	if m.paused {
		m.readers = append(m.readers, f)
		return
	}
	f()
}

// readAwake is called when a paused member resumes. It runs the reads that were waiting, and one extra read, to test
// that the member does not use a lease that expired during the pause.
func (m *member) readAwake() {
	came := m.readers
	m.readers = nil
	if m.c.swarm.Leases.On {
		m.c.readIn(m.c.drawMode(m.leaseDraw), nil, m, 0)
	}
	for _, f := range came {
		f()
	}
}

// holdsLease reports whether the member has a valid leader lease now, according to its own clocks.
func (m *member) holdsLease() bool {
	if !m.up() {
		return false
	}
	_, ok := m.machine.Readable.Lease(m.clock(), m.wallClock())
	return ok
}
