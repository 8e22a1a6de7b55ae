package apply

import (
	"cmp"
	"container/list"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/keytable"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// SessionLimits bound the size of a group's client session table. When a limit is exceeded, the least recently used
// session expires. The limits must be equal on all members and never change, or the members would expire different
// sessions.
type SessionLimits struct {
	Sessions int
	// Answers limits how many commands all sessions together remember for deduplication.
	Answers int
	// Keys bounds the table of idempotency keys, which refuses new keys when it is full.
	Keys keytable.Limits
}

var sessionLimits = SessionLimits{Sessions: 1 << 16, Answers: 1 << 17, Keys: keyLimits}

const (
	// SessionWindow limits the outstanding commands of a client session: their sequence numbers must fit into a sliding
	// window of this size.
	SessionWindow = 1024
	// maxResultBytes limits the total size of the stored results. Beyond it, results are dropped, but the sessions stay.
	maxResultBytes = 16 << 20
	// keptResultBytes is the total size to which forgetResults reduces the stored results once they exceed maxResultBytes. The
	// margin keeps that pass over all sessions rare.
	keptResultBytes = maxResultBytes / 4 * 3
)

// ErrNoResult means that a command was applied, and only its result is missing.
var ErrNoResult = errors.New("the command was applied, but its result is no longer available")

// ErrOutOfOrder refuses an attempt of a pipeline's command. The pipeline retries, beginning with the missing command.
var ErrOutOfOrder = fmt.Errorf("%w: the preceding command of the session has not been applied", raft.ErrBusy)

// sessions remembers which commands of each session were applied, so that none is applied twice
// (thesis §6.3).
//
// Invariant: except for the results, the table depends only on the log, so it is the same on every member. Results may
// differ: a member may return a different value, or drop a result that others keep.
type sessions struct {
	limits SessionLimits
	byID   map[raft.SessionID]*list.Element
	order  *list.List // holds *session, the least recently used first
	// answers is the number of applied commands that are remembered for deduplication, over all sessions.
	answers int
	// bytes is the total size of the command results stored in all sessions.
	bytes int
	// hadPipeline is true once the log has had a command with InOrder. Every member has then had to understand such commands.
	hadPipeline bool
	undo        sessionsUndo
	keys        keys
}

func newSessions(l SessionLimits) *sessions {
	return &sessions{limits: l, byID: map[raft.SessionID]*list.Element{}, order: list.New()}
}

type session struct {
	id raft.SessionID
	// answered is the sequence number up to which the client has declared that it will retry no command.
	answered uint64
	// answers records the applied commands that the client may still retry, sorted by sequence number.
	answers []answer
	// keyUsedAt is when the command of an idempotency key's session was applied, at the latest. It is zero if that is unknown.
	keyUsedAt time.Time
}

// answer is the session table's record of one applied command.
type answer struct {
	number uint64
	// sum is the command's checksum. It detects a retry that has the same sequence number but different data.
	sum uint32
	// at is the command's log entry. It is zero until the command has been applied.
	at     raft.LogID
	result result
}

// settled is the outcome of a session entry that is decided without calling the state machine: the stored answer to a
// retried command, or an error.
type settled struct {
	at    raft.LogID // where the command was applied
	value any
	err   error
}

func refused(o raft.Outcome, format string, args ...any) *settled {
	return &settled{err: &raft.Error{Op: "apply", Outcome: o, Err: fmt.Errorf(format, args...)}}
}

func (s *session) find(number uint64) (i int, found bool) {
	// A pipeline asks for its last command, or for the next one.
	if n := len(s.answers); n > 0 && s.answers[n-1].number <= number {
		if s.answers[n-1].number == number {
			return n - 1, true
		}
		return n, false
	}
	return slices.BinarySearchFunc(s.answers, number, func(a answer, n uint64) int {
		return cmp.Compare(a.number, n)
	})
}

// applying reports whether c is a retry of a command that is in the current batch, and so has no result yet.
func (t *sessions) applying(c *message.Session) bool {
	e := t.byID[c.ID]
	if c.Op == message.SessionKeyed {
		return t.keys.applying(c) || (e != nil && t.applying(c.InSession()))
	}
	if e == nil || c.Op != message.SessionCommand {
		return false
	}
	s := e.Value.(*session)
	i, found := s.find(c.Number)
	return found && s.answers[i].at.Index == 0
}

// take updates the client session table for an entry, and must be called in log order. It returns the entry's outcome
// if the state machine is not needed, as for a duplicate command. If it returns nil, the caller must apply the command,
// and store the result with [sessions.applied].
func (t *sessions) take(c *message.Session) *settled {
	e := t.byID[c.ID]
	t.hadPipeline = t.hadPipeline || c.InOrder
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
	// The session has expired, so it is unknown whether this command was applied before.
	case e == nil:
		return refused(raft.Unknown, "%w", raft.ErrSessionExpired)
	}
	s := e.Value.(*session)
	t.record(s, e)
	t.order.MoveToBack(e)
	if refusal := s.checkOrder(c); refusal != nil {
		return refusal
	}
	t.settle(s, c.Answered)
	i, found := s.find(c.Number)
	sum := raft.Checksum(c.Command)
	switch {
	case found && s.answers[i].sum != sum && c.IsKey():
		return refused(raft.NotAppended, "%w", errOtherBytes)
	case found && s.answers[i].sum != sum:
		return refused(raft.NotAppended, "%w: command %d of the session was sent before with different data", raft.ErrSessionExpired,
			c.Number)
	case found:
		return s.answers[i].again()
	case c.Number <= s.answered:
		return refused(raft.Unknown, "%w: command %d came after a later one, which said that all before "+
			"it were answered; send one after the other", raft.ErrSessionExpired, c.Number)
	case c.Number-s.answered > SessionWindow:
		return refused(raft.NotAppended, "%w: command %d of the session is too far ahead, because command %d has no answer",
			raft.ErrBusy, c.Number, s.answered+1)
	}
	s.answers = slices.Insert(s.answers, i, answer{number: c.Number, sum: sum})
	t.answers++
	for t.answers > t.limits.Answers && t.order.Front() != e {
		t.remove(t.order.Front())
	}
	return nil
}

// checkOrder refuses a new command of a pipeline whose predecessor was not applied. See docs/internals/decisions/0041-pipelines.md.
//
// Invariant: the last command that a pipeline has applied is in s.answers, because only a later command that is applied settles it.
func (s *session) checkOrder(c *message.Session) *settled {
	if !c.InOrder || c.Number <= s.answered || s.has(c.Number-1) || s.has(c.Number) {
		return nil
	}
	if c.Answered == c.Number-1 {
		// The client has had the predecessor's answer, so it will never send that command again.
		return refused(raft.Unknown, "%w: a restored backup has undone the commands before command %d", raft.ErrSessionExpired, c.Number)
	}
	return refused(raft.NotAppended, "%w", ErrOutOfOrder)
}

func (s *session) has(number uint64) bool {
	_, found := s.find(number)
	return found
}

// again returns the stored outcome of a command, as the reply to a retry.
func (a *answer) again() *settled {
	value, err := a.result.value()
	if err != nil {
		return refused(raft.Committed, "%w", err)
	}
	return &settled{at: a.at, value: value}
}

// applied records the result of a command.
func (t *sessions) applied(c *message.Session, at raft.LogID, r result) {
	if t.keys.applied(at, r) {
		return
	}
	if c.Op == message.SessionKeyed {
		c = c.InSession()
	}
	e := t.byID[c.ID]
	if e == nil {
		// A later entry of the same batch has removed the session, so there is nowhere to store the result.
		return
	}
	s := e.Value.(*session)
	i, found := s.find(c.Number)
	if !found {
		// Drop the result. The client has already declared, in a later entry of this batch, that it won't retry the
		// command.
		return
	}
	a := &s.answers[i]
	a.at, a.result = at, r
	t.bytes += a.result.bytes()
	if t.bytes > maxResultBytes {
		t.forgetResults()
	}
}

// forgetResults reduces the stored results to keptResultBytes. A session whose results fit into its fair share of that room keeps
// them. Of the other sessions, the least recently used lose their results first.
func (t *sessions) forgetResults() {
	// An error takes far more room as a Go value than in its stored form, which is enough for a retry.
	for e := t.order.Front(); e != nil; e = e.Next() {
		answers := e.Value.(*session).answers
		for i := range answers {
			if r := &answers[i].result; r.live != nil && r.encoded != nil {
				t.bytes -= r.bytes() - len(r.encoded)
				r.live = nil
			}
		}
	}
	share := t.fairShare()
	for e := t.order.Front(); e != nil && t.bytes > keptResultBytes; e = e.Next() {
		if s := e.Value.(*session); s.resultBytes() > share {
			t.forgetResultsOf(s)
		}
	}
}

// fairShare divides keptResultBytes equally among the sessions. What a session does not use goes to the others.
func (t *sessions) fairShare() int {
	sizes := make([]int, 0, len(t.byID))
	for e := t.order.Front(); e != nil; e = e.Next() {
		sizes = append(sizes, e.Value.(*session).resultBytes())
	}
	slices.Sort(sizes)
	room := keptResultBytes
	for i, size := range sizes {
		if share := room / (len(sizes) - i); size > share {
			return share
		}
		room -= size
	}
	return keptResultBytes
}

func (s *session) resultBytes() (total int) {
	for i := range s.answers {
		total += s.answers[i].result.bytes()
	}
	return total
}

func (t *sessions) forgetResultsOf(s *session) {
	for i := range s.answers {
		t.bytes -= s.answers[i].result.bytes()
		s.answers[i].result = result{}
	}
}

// settle drops the session's stored results up to the given sequence number, because the client will not retry those
// commands.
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
	if 2*n >= len(s.answers) {
		s.answers = slices.Delete(s.answers, 0, n) // few remain, so reuse the array
	} else {
		s.answers = s.answers[n:]
	}
	t.answers -= n
}

// add adds a session as the most recently used, and expires the oldest sessions beyond the limit.
func (t *sessions) add(s *session) {
	t.record(s, nil)
	t.byID[s.id] = t.order.PushBack(s)
	for len(t.byID) > t.limits.Sessions {
		t.remove(t.order.Front())
	}
}

func (t *sessions) remove(e *list.Element) {
	t.record(e.Value.(*session), e)
	s := t.order.Remove(e).(*session)
	delete(t.byID, s.id)
	t.answers -= len(s.answers)
	for i := range s.answers {
		t.bytes -= s.answers[i].result.bytes()
	}
}
