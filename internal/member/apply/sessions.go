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
	// Answers limits how many commands all sessions together remember for deduplication. See [session.extra] for those that don't count.
	Answers int
	// Keys bounds the table of idempotency keys, which refuses new keys when it is full.
	Keys keytable.Limits
}

var sessionLimits = SessionLimits{Sessions: 1 << 16, Answers: 1 << 17, Keys: keyLimits}

const (
	// SessionWindow limits the outstanding commands of a client session: their sequence numbers must fit into a sliding
	// window of this size.
	SessionWindow = 1024
	// PipelineWindow replaces SessionWindow for the commands with InOrder. One caller needs so many in flight to keep a group busy.
	PipelineWindow = 16 * SessionWindow
)

func windowOf(isPipeline bool) uint64 {
	if isPipeline {
		return PipelineWindow
	}
	return SessionWindow
}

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
	// answers is the number of applied commands that are remembered for deduplication, over all sessions. extraAnswers is the part of
	// that number which [session.extra] returns.
	answers, extraAnswers int
	// bytes is the total size of the command results stored in all sessions.
	bytes int
	// extraBytes is the part of bytes that belonged to extra answers when they were last measured.
	extraBytes int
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
	// wide is the array of answers if that is from wideArrays, and otherwise nil.
	wide *wideArray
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

// latestID returns the ID of the most recently used session, or "". In a pipeline, the next entry has that ID too.
func (t *sessions) latestID() raft.SessionID {
	if e := t.order.Back(); e != nil {
		return e.Value.(*session).id
	}
	return ""
}

// lookUp returns the session's element of t.order, or nil.
func (t *sessions) lookUp(id raft.SessionID) *list.Element {
	if id == t.latestID() {
		return t.order.Back()
	}
	return t.byID[id]
}

func (s *session) find(number uint64) (i int, found bool) {
	// A pipeline asks for its last command, or for the next one.
	if n := len(s.answers); n > 0 && s.answers[n-1].number <= number {
		if s.answers[n-1].number == number {
			return n - 1, true
		}
		return n, false
	}
	// The commands of a pipeline have consecutive numbers.
	if n := len(s.answers); n > 0 {
		if i := number - s.answers[0].number; i < uint64(n) && s.answers[i].number == number {
			return int(i), true
		}
	}
	return slices.BinarySearchFunc(s.answers, number, func(a answer, n uint64) int {
		return cmp.Compare(a.number, n)
	})
}

// applying reports whether c is a retry of a command that is in the current batch, and so has no result yet.
func (t *sessions) applying(c *message.Session) bool {
	e := t.lookUp(c.ID)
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
	e := t.lookUp(c.ID)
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
	case c.Number-s.answered > windowOf(c.InOrder):
		return refused(raft.NotAppended, "%w: command %d of the session is too far ahead, because command %d has no answer",
			raft.ErrBusy, c.Number, s.answered+1)
	}
	t.insert(s, i, c.Number, sum)
	for t.answers-t.extraAnswers > t.limits.Answers && t.order.Front() != e {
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
	if a := t.answerTo(c); a != nil {
		a.result = r
		t.noteResult(a, at)
	}
}

// appliedBasic is [sessions.applied] for most commands of sessions, whose result it encodes in place. It returns false for the others.
func (t *sessions) appliedBasic(c *message.Session, at raft.LogID, value any) bool {
	if c.Op != message.SessionCommand {
		return false
	}
	a := t.answerTo(c)
	if a == nil || a.at.Index != 0 || !a.result.setBasic(value) {
		return false
	}
	t.noteResult(a, at)
	return true
}

// answerTo returns the record of a command that was just applied. It returns nil if a later entry of the same batch has removed the
// session, or has declared that the client won't retry the command.
func (t *sessions) answerTo(c *message.Session) *answer {
	e := t.lookUp(c.ID)
	if e == nil {
		return nil
	}
	s := e.Value.(*session)
	if i, found := s.find(c.Number); found {
		return &s.answers[i]
	}
	return nil
}

// noteResult completes an answer whose result has been set.
func (t *sessions) noteResult(a *answer, at raft.LogID) {
	a.at = at
	t.bytes += a.result.bytes()
	t.limitResults()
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
	t.count(s, -1)
	t.bytes -= sizeOfResults(s.answers)
}
