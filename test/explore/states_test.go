package explore

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// state is a member between two steps. It never changes.
type state struct {
	number int32 // the same for all states with the same key
	*machine
	core.Status
	log    disk   // with the unfinished writes
	broken string // the assertion that has failed, if any; then the rest is not set
}

// moment is a point at which a step may end.
type moment struct {
	who, whom *state
	delivered int16 // messages, so far
	next      int32 // the number of the message that comes next, if it may be late; else 0
}

// states numbers the states of members, and remembers what steps make of them.
type states struct {
	// exact turns the shortcuts off: no state stands in for another, and nothing is remembered.
	exact bool
	// keepsLate is set if moments are to name their next message.
	keepsLate bool

	keys           keyWriter
	numbers        map[key]int32
	byNumber       []*state // the first with each key
	messageNumbers map[key]int32
	messages       []raft.Message
	outcomes       map[cause][]moment
}

// cause is a step with all that its outcome depends on.
type cause struct {
	step      *step
	who, whom int32 // states
	late      int32 // a message
}

func newStates() *states {
	return &states{
		numbers: map[key]int32{}, messageNumbers: map[key]int32{}, outcomes: map[cause][]moment{},
		messages: make([]raft.Message, 1),
	}
}

// freeze returns the present state of a machine.
func (s *states) freeze(m *machine) *state {
	k := s.keys.ofMachine(m)
	number, known := s.numbers[k]
	if known && !s.exact {
		return s.byNumber[number]
	}
	frozen := m.clone()
	frozen.now, frozen.sent = m.nextStepAt(), nil
	st := &state{number: number, machine: frozen, Status: frozen.status(), log: frozen.log()}
	if !known {
		st.number = int32(len(s.byNumber))
		s.numbers[k], s.byNumber = st.number, append(s.byNumber, st)
	}
	return st
}

// numberOf returns the number of a message that may be late; 0: it may not. Heartbeats and their
// answers are never late, because they are numbered by a clock that keys don't keep. An offer to commit has no number.
func (s *states) numberOf(msg raft.Message) int32 {
	switch b := msg.Body.(type) {
	case *message.Heartbeat:
		if b.Offer.Index == 0 {
			return 0
		}
	case *message.HeartbeatReply:
		return 0
	}
	k := s.keys.ofMessage(msg)
	if s.messageNumbers[k] == 0 {
		s.messageNumbers[k], s.messages = int32(len(s.messages)), append(s.messages, msg)
	}
	return s.messageNumbers[k]
}

// play returns the moments at which a step may end, in order. The last one is its natural end. For
// a step of one member, whom is who.
func (s *states) play(step *step, who, whom *state, late int32) []moment {
	why := cause{step, who.number, whom.number, late}
	if moments, known := s.outcomes[why]; known && !s.exact {
		return moments
	}
	c := conversation{states: s, who: who.clone(), at: moment{who: who, whom: whom}}
	c.whom = c.who
	if whom != who {
		c.whom = whom.clone()
	}
	c.late = s.messages[late]
	if broken := catch(func() { step.do(&c) }); broken != "" {
		c.at.who = &state{number: -1, broken: broken}
		c.moments = append(c.moments, c.at)
	}
	if !s.exact {
		s.outcomes[why] = c.moments
	}
	return c.moments
}

// catch returns what f panics with; empty: it does not.
func catch(f func()) (broken string) {
	defer func() {
		if r := recover(); r != nil {
			broken = fmt.Sprint(r)
		}
	}()
	f()
	return ""
}

// conversation is a step in progress. Two members exchange messages in order, and what they send to
// others is lost.
type conversation struct {
	states    *states
	who, whom *machine
	late      raft.Message // the one that was kept back in an earlier step

	queue   []raft.Message
	at      moment
	moments []moment // of those with the same keys in a row, the last
}

// maxMessages is more than two members have to say to each other while no time passes.
const maxMessages = 200

// give gives a member an input, and then delivers messages until there are none.
func (c *conversation) give(m *machine, input func(*machine)) {
	input(m)
	c.carryOut(m)
	c.deliver()
}

func (c *conversation) deliver() {
	for len(c.queue) > 0 {
		msg, to := c.queue[0], c.who
		c.queue = c.queue[1:]
		if msg.To != to.id {
			to = c.whom
		}
		c.at.delivered++
		if c.at.delivered > maxMessages {
			panic("two members answer each other without end")
		}
		to.receive(msg)
		c.carryOut(to)
	}
}

// carryOut ends an input, and notes the moment after it.
func (c *conversation) carryOut(m *machine) {
	m.carryOut()
	c.noteFirstCommit(m)
	for _, msg := range m.sent {
		if msg.To == c.who.id || msg.To == c.whom.id {
			c.queue = append(c.queue, msg)
		}
	}
	m.sent = m.sent[:0]
	now := c.states.freeze(m)
	if m == c.who {
		c.at.who = now
	}
	if m == c.whom {
		c.at.whom = now
	}
	c.at.next = 0
	if c.states.keepsLate && len(c.queue) > 0 {
		c.at.next = c.states.numberOf(c.queue[0])
	}
	if n := len(c.moments); n > 0 && c.moments[n-1].equals(c.at) {
		c.moments = c.moments[:n-1]
	}
	c.moments = append(c.moments, c.at)
}

func (m moment) equals(o moment) bool {
	return m.who.number == o.who.number && m.whom.number == o.whom.number && m.next == o.next
}
