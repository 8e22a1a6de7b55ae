package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// turn holds the inputs for the next iteration of a member's event loop.
type turn struct {
	in     decide.Inputs[*op]
	levels decide.Levels
	// due is set once the timer has fired, which may be late.
	due bool

	// scheduled is set if the event loop's next iteration is already scheduled.
	scheduled bool
	// inputs counts the events that the member has had since its last output. received lists those that were messages.
	inputs   int
	received []*raft.Message
}

// arrived wakes the member's event loop. Call it after every change to the inputs, m.in and m.levels. The loop runs
// either at once or after a short random delay, so that it sometimes handles several inputs together.
func (m *member) arrived() {
	linger, wait := m.draw.Chance(m.c.swarm.Linger), m.draw.Unit()
	m.inputs++
	switch {
	case m.host != nil:
		m.host.wake(m)
	case m.scheduled:
	case linger:
		m.scheduled = true
		m.after(time.Duration(wait*float64(m.c.swarm.SendDelay)), m.takeTurn)
	default:
		m.takeTurn()
	}
}

// written is called when a disk write has become durable. It wakes the member only if the member is waiting for that
// write.
func (m *member) written() { m.arrivedIf(m.machine.Awaits.Written()) }

// arrivedIf wakes the member's event loop for a new input if awaited is true. Otherwise the input stays queued until
// the loop next runs.
func (m *member) arrivedIf(awaited bool) {
	if awaited {
		m.arrived()
		return
	}
	m.inputs++
}

// input calls f, which inspects the member and queues inputs for it. The queue is flushed before and after f, so that
// those inputs meet exactly the state that f saw.
func (m *member) input(f func()) {
	m.feed()
	f()
	m.feed()
	m.arrived()
}

// streamEvent passes the member an event about its connection to a peer.
func (m *member) streamEvent(input decide.StreamInput, peer *member) {
	m.in.AddStreamEvent(input, peer.ID)
	m.arrived()
}

// fetchFailed passes a log read error to the member. Unlike other inputs, the error can stop the member, so it is
// delivered at once.
func (m *member) fetchFailed(f decide.Fetched) {
	m.in.Fetched = append(m.in.Fetched, f)
	m.feed()
	if m.up() {
		m.arrived()
	}
}

func (m *member) feed() {
	m.machine.Awaits.All()
	wall := m.wallClock()
	m.disturbed = false
	m.ShortOfRoom = m.ShortOfRoom || m.levels.Room != decide.UnlimitedRoom
	m.shown.raise(m.c.now, wall)
	m.levels.SaveFails = m.snapshots.SaveFails()
	if m.levels.SaveFails {
		m.FailedToSaveIn = m.Status.Term
	}
	if err := m.machine.Feed(m.clock(), wall, &m.in, m.levels); err != nil {
		m.fails(err)
	}
}

func (m *member) takeTurn() {
	now := m.clock()
	m.endTenure()
	m.feed()
	if m.due {
		m.machine.Tick(now)
	}
	m.scheduled, m.due = false, false
	m.dispatch(now, &m.c.out)
	m.arm()
}

// dispatch carries out the member's outputs, such as messages and disk writes, until there are none left.
func (m *member) dispatch(now time.Duration, out *core.Output) {
	outputs := 0
	for ; m.machine.Dispatch(now, out); outputs++ {
		m.c.check(outputs < 1000, "I33 convergence", "the turn never ends")
	}
	// Check for leftover output in only half of the simulations. The check runs the member an extra time, which could
	// hide a bug.
	if m.c.Seed%2 == 0 {
		m.checkDrained(now, out)
	}
	if outputs == 0 {
		// Run the checkers even without output, because the member's status may have changed.
		m.observe(out)
	}
	m.beginTenure()
}

// checkDrained checks that an iteration of the member's event loop has left no output behind.
func (m *member) checkDrained(now time.Duration, out *core.Output) {
	deadline := m.machine.Deadline()
	if deadline <= now {
		// Leftover output is fine here, because the member is due to run again immediately.
		return
	}
	m.c.check(!m.machine.Dispatch(now, out) && m.machine.Deadline() >= deadline, "I33 convergence",
		"m%d has ended its turn with work left", m.Index)
}

// observe passes the member's latest output and status to the invariant checkers.
func (m *member) observe(o *core.Output) {
	before, out := m.Status, *o
	out.Placed = slices.Clone(out.Placed)
	// Replace the proposal IDs with the serial numbers by which the checkers identify commands.
	for i := range out.Placed {
		out.Placed[i].ID = m.machine.Unplaced(out.Placed[i].ID).Serial
	}
	committed := m.c.history.Members()
	// A turn can have several outputs, and the room stays short for all of them.
	m.ShortOfRoom = m.ShortOfRoom || m.levels.Room != decide.UnlimitedRoom
	m.c.history.Observe(m.Member, &out, m.machine.Status(), m.received, m.inputs == 1)
	m.inputs, m.received = 0, nil
	m.c.history.Remembers(m.Member, m.machine.Sizes())
	m.countChanges(&before)
	m.countWitnesses(&before, o, committed)
	m.saveCheckpoint()
	m.rememberCommit()
	if m.Status.Role == core.Leader {
		m.ledAt = m.c.now
	}
	if o.SituationChanged {
		m.note("role "+m.Status.Role.String(), uint64(m.Status.Term))
		m.admin.leaderChanged()
	}
	for i := range o.Placed {
		m.onPlaced(&o.Placed[i])
	}
}

// arm sets the timer to the member's next deadline. A deadline in the past is due now.
func (m *member) arm() {
	at := max(m.virtual(m.machine.Deadline()), m.c.now)
	if at == m.timer || at > m.c.now+time.Hour {
		return
	}
	m.timer = at
	m.after(at-m.c.now, func() {
		if m.timer == at {
			m.timer, m.due = -1, true
			m.note("tick")
			m.arrived()
		}
	})
}
