package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// turn is what has gathered for a member's next turn.
type turn struct {
	in     decide.Inputs[*op]
	levels decide.Levels
	due    bool // the timer has fired, which may be late

	scheduled bool            // the turn comes a little later
	inputs    int             // since the last output
	received  []*raft.Message // among these inputs
}

// arrived follows each addition to m.in and each change of m.levels. The member gets its turn at
// once or, where the seed says so, a little later, so that several inputs share one.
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

// written is arrived for a write that has become durable.
func (m *member) written() { m.arrivedIf(m.machine.Awaits.Written()) }

// arrivedIf is arrived for news that may wait for the member's next turn.
func (m *member) arrivedIf(awaited bool) {
	if awaited {
		m.arrived()
		return
	}
	m.inputs++
}

// input lets f add to the inputs when all that has gathered is fed, and feeds the member at once.
// So what f has seen of the member still holds.
func (m *member) input(f func()) {
	m.feed()
	f()
	m.feed()
	m.arrived()
}

// streamEvent reports what the transport has noticed about a peer.
func (m *member) streamEvent(input decide.StreamInput, peer *member) {
	m.in.AddStreamEvent(input, peer.ID)
	m.arrived()
}

// fetchFailed reports a read error. No other input can stop the member, so this one does not wait.
func (m *member) fetchFailed(f decide.Fetched) {
	m.in.Fetched = append(m.in.Fetched, f)
	if m.feed(); m.up() {
		m.arrived()
	}
}

func (m *member) feed() {
	m.machine.Awaits.All()
	wall := m.wallClock()
	m.disturbed = false
	m.ShortOfRoom = m.ShortOfRoom || m.levels.Room != decide.UnlimitedRoom
	m.shown.raise(m.c.now, wall)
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

// dispatch ends a turn: it carries out all that the member wants done.
func (m *member) dispatch(now time.Duration, out *core.Output) {
	outputs := 0
	for ; m.machine.Dispatch(now, out); outputs++ {
		m.c.check(outputs < 1000, "I33 convergence", "the turn never ends")
	}
	if m.c.Seed%2 == 0 { // the others run as it ships, where no further Take can hide a defect
		m.checkDrained(now, out)
	}
	if outputs == 0 {
		m.observe(out) // the status may have changed all the same
	}
	m.beginTenure()
}

// checkDrained takes once more from a member that has ended its turn.
func (m *member) checkDrained(now time.Duration, out *core.Output) {
	deadline := m.machine.Deadline()
	if deadline <= now {
		return // the next turn follows at once
	}
	m.c.check(!m.machine.Dispatch(now, out) && m.machine.Deadline() >= deadline, "I33 convergence",
		"m%d has ended its turn with work left", m.Index)
}

// observe lets the checkers look at the last step of the member.
func (m *member) observe(o *core.Output) {
	before, out := m.Status, *o
	out.Placed = slices.Clone(out.Placed)
	for i := range out.Placed { // the history knows commands by their serial numbers
		out.Placed[i].ID = m.machine.Unplaced(out.Placed[i].ID).Serial
	}
	committed := m.c.history.Members()
	m.c.history.Observe(m.Member, &out, m.machine.Status(), m.received, m.inputs == 1)
	if k := m.c.history.Members(); k.Index != committed.Index && k.Life == 0 && m.c.mixesReleases() {
		m.c.after(0, m.c.emptyRemoved)
	}
	m.inputs, m.received = 0, nil
	m.c.history.Remembers(m.Member, m.machine.Sizes())
	m.countChanges(&before)
	m.countWitnesses(&before, o, committed)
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
