package sim

import (
	"errors"
	"time"

	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/storage"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/vfs"
)

// fire reports whether to inject a fault, and records it if so. The last argument is the caller's random decision. fire
// vetoes faults that the run's settings exclude. After the run's fault phase, it allows only lasting faults such as
// dead links.
func (c *Cluster) fire(class swarm.Class, source int, drawn bool) bool {
	if !drawn || !c.swarm.On[class] || (!c.firing && !class.Lasting()) {
		return false
	}
	key := uint32(class)<<16 | uint32(source)
	c.ordinals[key]++
	f := swarm.Fault{Class: class, Source: source, Ordinal: c.ordinals[key]}
	if c.only != nil && !c.only[f] {
		return false
	}
	c.report.Faults = append(c.report.Faults, f)
	c.report.Fired[class]++
	c.trace.Note(c.now, source, "FAULT "+class.String(), uint64(f.Ordinal))
	return true
}

// episode holds the random parameters of one scheduled fault, such as a partition or a crash. They are all generated in
// advance, so that they don't depend on the state of the cluster.
type episode struct {
	span  time.Duration
	who   float64
	which float64
	more  float64
	sides [16]float64
}

// startFaults starts the timers for the faults that occur at random intervals, such as partitions and crashes.
func (c *Cluster) startFaults() {
	for _, x := range []struct {
		class swarm.Class
		run   func(e *episode)
	}{
		{swarm.OneWay, c.oneWay}, {swarm.Partition, c.partition}, {swarm.Bridge, c.bridge},
		{swarm.Isolate, c.isolate}, {swarm.Crash, c.crashOne}, {swarm.Kill, c.killOne},
		{swarm.CrashInWrite, c.crashInWrite}, {swarm.CrashAll, c.crashAll},
		{swarm.Storm, c.storm}, {swarm.Pause, c.pauseOne}, {swarm.Lag, c.lagOne}, {swarm.Snap, c.snapOne},
		{swarm.Compact, c.compactOne}, {swarm.CrashInSnapshot, c.crashInSnapshot},
		{swarm.Restore, c.restoreOld},
		{swarm.Break, c.breakSome}, {swarm.Lane, c.cutLane}, {swarm.Hang, c.hangOne},
		{swarm.LoseDisk, c.loseDisk},
		{swarm.Suspend, c.suspendOne}, {swarm.SetClock, c.setClockOf}, {swarm.Tune, c.tuneSome},
		{swarm.Away, c.sendAway},
	} {
		c.schedule(swarm.NewStream(c.Seed, 4000+uint64(x.class)), x.class, x.run)
	}
	if c.swarm.Witnesses.On() {
		c.schedule(swarm.NewStream(c.Seed, 7009), swarm.Lag, c.leaveToWitness)
	}
}

func drawEpisode(draw *swarm.Stream, span time.Duration) episode {
	longest := float64(span)
	e := episode{span: time.Duration(swarm.Spread(draw.Unit(), longest/20, longest))}
	e.who, e.which, e.more = draw.Unit(), draw.Unit(), draw.Unit()
	for i := range e.sides {
		e.sides[i] = draw.Unit()
	}
	return e
}

func (c *Cluster) schedule(draw *swarm.Stream, class swarm.Class, run func(e *episode)) {
	gap := draw.Wait(c.swarm.Gap[class])
	e := drawEpisode(draw, c.swarm.Span[class])
	c.after(gap, func() {
		if c.fire(class, 0, true) {
			run(&e)
		}
		if c.firing {
			c.schedule(draw, class, run)
		}
	})
}

// pickMember picks a member. Half of the time it is the leader, where faults hurt most.
func (c *Cluster) pickMember(e *episode) *member {
	if l := c.leader(); l != nil && e.which < 0.5 {
		return l
	}
	return c.members[swarm.Scale(e.who, len(c.members))]
}

func (c *Cluster) others(i int) (list []int) {
	for j := range c.members {
		if j != i {
			list = append(list, j)
		}
	}
	return list
}

// sides splits the members in two. Either side may be empty.
func (c *Cluster) sides(e *episode) (a, b []int) {
	for i := range c.members {
		if e.sides[i] < 0.5 {
			a = append(a, i)
		} else {
			b = append(b, i)
		}
	}
	return a, b
}

// cutFor cuts the links between a and b, in both directions, for a while.
func (c *Cluster) cutFor(d time.Duration, a, b []int) {
	there, back := c.cut(a, b), c.cut(b, a)
	c.after(d, there)
	c.after(d, back)
}

func (c *Cluster) oneWay(e *episode) {
	a := c.pickMember(e).Index
	b := (a + 1 + swarm.Scale(e.more, max(len(c.members)-1, 1))) % len(c.members)
	c.after(e.span, c.cut([]int{a}, []int{b}))
}

// cutLane temporarily blocks one kind of traffic from a random member: log entries, control messages such as
// heartbeats, or snapshot transfers.
func (c *Cluster) cutLane(e *episode) {
	a := c.pickMember(e).Index
	b := []int{(a + 1 + swarm.Scale(e.more, max(len(c.members)-1, 1))) % len(c.members)}
	if e.sides[0] < 0.5 {
		b = c.others(a)
	}
	only := [...]lane{bulk, bulk, control, fetches}[swarm.Scale(e.sides[1], 4)]
	c.after(e.span, c.cut([]int{a}, b, only))
}

func (c *Cluster) hangOne(e *episode) { c.pickMember(e).hang() }

func (c *Cluster) partition(e *episode) {
	a, b := c.sides(e)
	c.cutFor(e.span, a, b)
}

func (c *Cluster) bridge(e *episode) {
	mid := swarm.Scale(e.who, len(c.members))
	e.sides[mid] = 2
	var a, b []int
	for i := range c.members {
		switch {
		case i == mid:
		case e.sides[i] < 0.5:
			a = append(a, i)
		default:
			b = append(b, i)
		}
	}
	c.cutFor(e.span, a, b)
}

func (c *Cluster) isolate(e *episode) {
	l := c.pickMember(&episode{who: e.who, which: 0})
	me, rest := []int{l.Index}, c.others(l.Index)
	if c.fire(swarm.Stall, l.Index, c.swarm.On[swarm.Stall] && e.sides[0] < 0.5) {
		// Also stall the isolated leader's disk. This tests a new leader overwriting entries that the old leader is
		// still writing to disk.
		l.disk.Hang = time.Duration(2 * e.sides[1] * float64(e.span))
	}
	switch swarm.Scale(e.more, 3) {
	case 0:
		c.cutFor(e.span, me, rest)
	case 1:
		c.after(e.span, c.cut(me, rest))
	default:
		c.after(e.span, c.cut(rest, me))
	}
}

func (c *Cluster) restartAfter(e *episode) time.Duration {
	return time.Duration(swarm.Spread(e.more, float64(time.Millisecond), float64(c.swarm.RestartTime)))
}

func (c *Cluster) crashOne(e *episode) { c.pickMember(e).crash(true, c.restartAfter(e)) }
func (c *Cluster) killOne(e *episode)  { c.pickMember(e).crash(false, c.restartAfter(e)) }

func (c *Cluster) crashAll(e *episode) {
	for i, m := range c.members {
		m.crash(true, time.Duration(e.sides[i]*float64(c.restartAfter(e))))
	}
}

// crashInWrite arms a crash in the middle of the member's next write.
func (c *Cluster) crashInWrite(e *episode) {
	m := c.pickMember(e)
	m.disk.Trap = m.trap(e.sides[0], c.restartAfter(e))
}

// trap returns a hook that crashes the member partway through its next disk operation.
func (m *member) trap(part float64, restart time.Duration) *storage.Trap {
	return &storage.Trap{Part: part, Crash: func() {
		if m.c.firing {
			m.crash(true, restart)
		}
	}}
}

// storm crashes one member again and again, each time soon after it has restarted.
func (c *Cluster) storm(e *episode) {
	m := c.pickMember(e)
	at := time.Duration(0)
	for i := range 2 + swarm.Scale(e.sides[0], 5) {
		at += time.Duration(e.sides[i+1] * float64(c.swarm.Election))
		c.after(at, func() {
			if c.firing {
				m.crash(e.sides[8] < 0.7, time.Duration(e.sides[9]*float64(c.swarm.Election)/2))
			}
		})
	}
}

// lagOne cuts off a member that does not lead, so that it misses entries.
func (c *Cluster) lagOne(e *episode) {
	m := c.members[swarm.Scale(e.who, len(c.members))]
	if m != c.leader() {
		c.cutFor(e.span, []int{m.Index}, c.others(m.Index))
	}
}

// sendAway isolates one voter until fault injection ends, if the others form a quorum.
func (c *Cluster) sendAway(e *episode) {
	m := c.pickMember(e)
	if c.away == nil && c.history.Commit() > 1 && c.history.Members().IsVoter(m.ID) &&
		c.isQuorum(c.history.Members(), func(x *member) bool { return x != m }) {
		c.away = m
		c.cutFor(never, []int{m.Index}, c.others(m.Index))
	}
}

// crashInSnapshot makes a random member crash in the middle of its next snapshot I/O.
func (c *Cluster) crashInSnapshot(e *episode) {
	m := c.pickMember(e)
	m.snapshots.Trap = m.trap(e.sides[0], c.restartAfter(e))
}

// snapOne makes a member take a snapshot although none is due.
func (c *Cluster) snapOne(e *episode) {
	if m := c.pickMember(e); m.up() && !m.paused && m.snapshots.Applier.Applied() > 0 {
		m.snapshots.Request()
	}
}

// compactOne makes a member compact its log at a random moment, regardless of messages in flight.
func (c *Cluster) compactOne(e *episode) {
	c.pickMember(e).snapshots.RepeatSaved()
}

func (c *Cluster) pauseOne(e *episode) { c.pickMember(e).pause(e.span) }

// crash takes a member down, by a power loss or by killing its process, and schedules its restart. It does nothing if
// the member is already down.
func (m *member) crash(power bool, restart time.Duration) {
	if !m.up() {
		return
	}
	if m.host != nil {
		m.host.crash(power, restart)
		return
	}
	m.note("crash", record.Bit(power), uint64(restart))
	m.c.report.Crashes++
	m.countStage()
	m.halt()
	m.disk.Crash(power)
	m.disconnectPeers(power)
	m.restartAfter(restart)
}

// fails shuts the member down after a fatal error, as production code would, and schedules its restart.
func (m *member) fails(err error) {
	m.note("stops")
	m.cause = err
	m.c.report.Stopped++
	m.machine.End(err, m.applyQueue.Waiters, m.applyQueue.Late)
	m.machine.Refuse(err, &m.in)
	power, restart := m.disk.Stopped()
	m.halt()
	m.disk.Crash(power)
	m.restartAfter(restart)
}

// mayDamage reports whether the simulator may corrupt a snapshot of m. That can leave m unable to lead or to send
// snapshots, so the group must be able to work without m.
func (c *Cluster) mayDamage(m *member) bool {
	return c.survivesLossOf(m) && c.suffice(func(x *member) bool { return x != m && x.undamaged() })
}

// crashIfPoweredOff crashes the member and returns true if err shows that a test has cut the power to the member's file
// system.
func (m *member) crashIfPoweredOff(err error) bool {
	if !errors.Is(err, vfs.ErrCrashed) {
		return false
	}
	m.crash(true, m.c.swarm.Election/4)
	return true
}

// restartAfter restarts the member after d, unless it has already restarted by then.
func (m *member) restartAfter(d time.Duration) {
	life := m.Life
	m.c.after(d, func() {
		if m.Life == life && !m.up() {
			m.c.report.Restarts++
			m.boot()
		}
	})
}
