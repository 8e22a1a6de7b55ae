package apply

import (
	"cmp"
	"container/list"
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// SessionLimits bound what is remembered for the sessions of a group. Beyond them the session that
// was used least recently expires. All members must have the same limits, forever.
type SessionLimits struct {
	Sessions int
	Answers  int // commands that were applied and may be repeated, of all sessions
}

var sessionLimits = SessionLimits{Sessions: 1 << 16, Answers: 1 << 17}

const (
	// SessionWindow is how far the number of a command may be above the last one that all earlier ones
	// are answered to.
	SessionWindow = 1024
	// maxResultBytes bounds the results that are kept, of all sessions. Beyond it, those of the least
	// recently used sessions are forgotten, and the sessions stay.
	maxResultBytes = 16 << 20
)

// ErrNoResult means that a command was applied, and only its result is missing.
var ErrNoResult = errors.New("the command was applied, but its result is no longer available")

// sessions remembers which commands of each session were applied, so that none is applied twice
// (thesis §6.3).
//
// Invariant: except for the results it depends only on the entries, so it is the same on every
// member. Results need not be: a member may return what others don't, and forget what they keep.
type sessions struct {
	limits  SessionLimits
	byID    map[raft.SessionID]*list.Element
	order   *list.List // of *session, the least recently used first
	answers int        // of all sessions
	bytes   int        // of their results
}

func newSessions(l SessionLimits) *sessions {
	return &sessions{limits: l, byID: map[raft.SessionID]*list.Element{}, order: list.New()}
}

type session struct {
	id       raft.SessionID
	answered uint64   // no command up to this number will be repeated
	answers  []answer // of the commands above that were applied, ordered by number
}

// answer is what is remembered of one command.
type answer struct {
	number uint64
	sum    uint32     // of the command
	at     raft.LogID // where it was applied; zero: it is being applied
	result result
}

// settled is the value of an entry whose waiter gets something else than what the state machine
// has just returned: the answer to a repeated command, or an error.
type settled struct {
	at    raft.LogID // where the command was applied
	value any
	err   error
}

func refused(o raft.Outcome, format string, args ...any) *settled {
	return &settled{err: &raft.Error{Op: "apply", Outcome: o, Err: fmt.Errorf(format, args...)}}
}

func (s *session) find(number uint64) (i int, found bool) {
	return slices.BinarySearchFunc(s.answers, number, func(a answer, n uint64) int {
		return cmp.Compare(a.number, n)
	})
}

// applying reports whether the command is in the batch that is being put together.
func (t *sessions) applying(c *message.Session) bool {
	e := t.byID[c.ID]
	if e == nil || c.Op != message.SessionCommand {
		return false
	}
	s := e.Value.(*session)
	i, found := s.find(c.Number)
	return found && s.answers[i].at.Index == 0
}

// take carries out an entry in log order. Nil means that its command must be applied, and then
// given to applied.
func (t *sessions) take(c *message.Session) *settled {
	e := t.byID[c.ID]
	switch {
	case c.Op == message.SessionBegin:
		if e == nil {
			t.add(&session{id: c.ID})
		}
		return &settled{}
	case c.Op == message.SessionEnd:
		if e != nil {
			t.remove(e)
		}
		return &settled{}
	case e == nil: // nobody knows any longer whether it was applied
		return refused(raft.Unknown, "%w", raft.ErrSessionExpired)
	}
	t.order.MoveToBack(e)
	s := e.Value.(*session)
	t.settle(s, c.Answered)
	i, found := s.find(c.Number)
	sum := raft.Checksum(c.Command)
	switch {
	case found && s.answers[i].sum != sum:
		return refused(raft.NotAppended, "%w: its command %d was another one", raft.ErrSessionExpired,
			c.Number)
	case found:
		return s.answers[i].again()
	case c.Number <= s.answered:
		return refused(raft.Unknown, "%w: command %d came after a later one, which said that all before "+
			"it were answered; send one after the other", raft.ErrSessionExpired, c.Number)
	case c.Number-s.answered > SessionWindow:
		return refused(raft.NotAppended, "%w: command %d, although %d has no answer",
			raft.ErrBusy, c.Number, s.answered+1)
	}
	s.answers = slices.Insert(s.answers, i, answer{number: c.Number, sum: sum})
	t.answers++
	for t.answers > t.limits.Answers && t.order.Front() != e {
		t.remove(t.order.Front())
	}
	return nil
}

// again returns the outcome of a command that was applied before.
func (a *answer) again() *settled {
	value, err := a.result.value()
	if err != nil {
		return refused(raft.Committed, "%w", err)
	}
	return &settled{at: a.at, value: value}
}

// applied records the result of a command.
func (t *sessions) applied(c *message.Session, at raft.LogID, r result) {
	e := t.byID[c.ID]
	if e == nil {
		return // it has expired in the same batch
	}
	s := e.Value.(*session)
	i, found := s.find(c.Number)
	if !found {
		return // a command in the same batch has said that this one won't be repeated
	}
	a := &s.answers[i]
	a.at, a.result = at, r
	if t.bytes += a.result.bytes(); t.bytes > maxResultBytes {
		t.forgetResults()
	}
}

// forgetResults makes room for results. It frees half of it, so that it is rarely called.
func (t *sessions) forgetResults() {
	for e := t.order.Front(); e != nil && t.bytes > maxResultBytes/2; e = e.Next() {
		for i := range e.Value.(*session).answers {
			r := &e.Value.(*session).answers[i].result
			t.bytes -= r.bytes()
			*r = result{}
		}
	}
}

// settle forgets the answers up to a number.
func (t *sessions) settle(s *session, answered uint64) {
	if answered <= s.answered {
		return
	}
	s.answered = answered
	n := 0
	for n < len(s.answers) && s.answers[n].number <= answered {
		t.bytes -= s.answers[n].result.bytes()
		s.answers[n] = answer{}
		n++
	}
	s.answers = s.answers[n:]
	t.answers -= n
}

// add adds a session as the one used last.
func (t *sessions) add(s *session) {
	t.byID[s.id] = t.order.PushBack(s)
	for len(t.byID) > t.limits.Sessions {
		t.remove(t.order.Front())
	}
}

func (t *sessions) remove(e *list.Element) {
	s := t.order.Remove(e).(*session)
	delete(t.byID, s.id)
	t.answers -= len(s.answers)
	for i := range s.answers {
		t.bytes -= s.answers[i].result.bytes()
	}
}
