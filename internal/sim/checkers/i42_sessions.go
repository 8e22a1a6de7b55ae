package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// sessionsOnce names the invariant that a client session executes each command at most once (§8, thesis §6.3). A retry
// must return the original result and change nothing, unless restoring a backup has undone the command. A command
// reported as NotAppended must never execute.
//
// To recognize retries, the checker builds its own session table from the committed log.
const sessionsOnce = "I42 sessions apply once"

// pipelinePrefix names the invariant that the state has a prefix of the commands of a pipeline, also after a restore. Their callers
// are told of them in order, each once, and what they are told is true.
const pipelinePrefix = "I42 a pipeline applies a prefix"

// MaxSessions and MaxAnswers limit the client sessions and cached results that a simulated member keeps. They are low,
// so that sessions often expire.
const (
	MaxSessions = 3
	MaxAnswers  = 5
)

// SessionKey is the dummy key for commands sent in client sessions. Such a command changes the state machine's hash,
// but no key's value.
const SessionKey = 255

// sessions lists the sessions that the group remembers, least recently used first.
type sessions []knownSession

type knownSession struct {
	id       raft.SessionID
	answered uint64
	done     []doneCommand
	// last is the number of the command that took effect last.
	last uint64
}

type doneCommand struct {
	number uint64
	at     raft.Index
}

func (s sessions) clone() sessions {
	s = slices.Clone(s)
	for i := range s {
		s[i].done = slices.Clone(s[i].done)
	}
	return s
}

func (s sessions) find(id raft.SessionID) int {
	return slices.IndexFunc(s, func(k knownSession) bool { return k.id == id })
}

// take updates the table of client sessions with c, the entry at index i. If c carries a command, take returns the
// index at which the command executes: i, or an earlier index for a retry. It returns 0 if c has no command or the
// command is rejected.
func (s *sessions) take(c *message.Session, i raft.Index) raft.Index {
	at := s.find(c.ID)
	switch {
	case c.Op == message.SessionBegin && at < 0:
		*s = append(*s, knownSession{id: c.ID})
		*s = (*s)[max(len(*s)-MaxSessions, 0):]
		return 0
	case c.Op == message.SessionEnd && at >= 0:
		*s = slices.Delete(*s, at, at+1)
		return 0
	case c.Op != message.SessionCommand || at < 0:
		return 0
	}
	k := (*s)[at]
	*s = append(slices.Delete(*s, at, at+1), k)
	last := &(*s)[len(*s)-1]
	if c.InOrder && c.Number > last.last+1 {
		return 0
	}
	last.answered = max(last.answered, c.Answered)
	last.done = slices.DeleteFunc(last.done, func(d doneCommand) bool {
		return d.number <= last.answered
	})
	for _, d := range last.done {
		if d.number == c.Number {
			return d.at
		}
	}
	if c.Number <= last.answered {
		return 0
	}
	last.done = append(last.done, doneCommand{c.Number, i})
	last.last = c.Number
	for len(*s) > 1 && s.answers() > MaxAnswers {
		*s = (*s)[1:]
	}
	return i
}

func (s sessions) answers() (n int) {
	for _, k := range s {
		n += len(k.done)
	}
	return n
}

// session applies log entry x, which belongs to a client session. It executes the entry's command only if the session
// is open and the command is not a duplicate.
func (s *State) session(x *slot, i raft.Index) (effect raft.Index) {
	effect = s.sessions.take(x.session, i)
	if effect == i {
		e := raft.Entry{Kind: raft.EntryCommand, Data: x.session.Command}
		s.Apply(SessionKey, Serial(&e), raft.LogID{Term: x.term, Index: i})
	}
	return effect
}

// sessionCommands tracks the outcomes of the commands that clients sent in sessions. Its maps are keyed by a command's
// unique serial number.
type sessionCommands struct {
	// now holds the client sessions as of the last committed entry.
	now sessions
	// effect maps a command's serial number to the log index at which it was last executed.
	effect map[uint64]raft.Index
	// refused holds the commands that were reported as not appended.
	refused map[uint64]bool
	// pipelines has the sessions whose clients want their commands applied in order.
	pipelines map[raft.SessionID]*pipeline
}

// pipeline counts the commands that a client has submitted, and those whose outcomes it has been told.
type pipeline struct{ submitted, reported uint64 }

// commitSessionEntry records that a session entry was committed.
func (h *History) commitSessionEntry(x *commitment, i raft.Index) {
	v := &h.sessionCommands
	var previous uint64
	if at := v.now.find(x.session.ID); at >= 0 {
		previous = v.now[at].last
		// A pipeline is over once a restore has undone an acknowledged command.
		x.inSession = !x.session.InOrder || previous >= x.session.Answered
	}
	x.effect = v.now.take(x.session, i)
	if x.effect != i {
		return
	}
	e := raft.Entry{Kind: raft.EntryCommand, Data: x.session.Command}
	serial := Serial(&e)
	before, undone := v.effect[serial], h.restores.before(i)
	h.Check(before == 0 || (undone != nil && undone.Index > before), sessionsOnce,
		"command %d takes effect at %d and again at %d", serial, before, i)
	h.Check(!v.refused[serial], sessionsOnce,
		"command %d takes effect at %d, and was reported as not appended", serial, i)
	h.Check(v.pipelines[x.session.ID] == nil || x.session.Number == previous+1, pipelinePrefix,
		"command %d of session %s takes effect at %d, directly after command %d", x.session.Number, x.session.ID, i, previous)
	v.effect[serial] = i
}

// PipelineSubmitted records a command of a pipeline, and returns its position, from 1.
func (h *History) PipelineSubmitted(id raft.SessionID) uint64 {
	v := &h.sessionCommands
	if v.pipelines == nil {
		v.pipelines = map[raft.SessionID]*pipeline{}
	}
	if v.pipelines[id] == nil {
		v.pipelines[id] = &pipeline{}
	}
	v.pipelines[id].submitted++
	return v.pipelines[id].submitted
}

// PipelineReported checks the outcome that the caller of a pipeline's command is told.
func (h *History) PipelineReported(id raft.SessionID, position, serial uint64, o raft.Outcome) {
	p := h.sessionCommands.pipelines[id]
	p.reported++
	h.Check(position == p.reported, pipelinePrefix, "callback %d of session %s is that of command %d", p.reported, id, position)
	h.Check(o != raft.Committed || h.sessionCommands.effect[serial] != 0, pipelinePrefix,
		"command %d of session %s is reported as applied, and has not taken effect", position, id)
	h.SessionGivenUp(serial, o)
}

// SessionAnswered checks the answer to a command of a client session. Even for a retry, the answer must have the result
// and the index of the entry at which the command took effect.
func (h *History) SessionAnswered(o *Op, serial uint64, at raft.LogID, value any) {
	x := &h.committed[o.At.Index-1]
	h.Check(x.session != nil && x.term == o.At.Term, sessionsOnce, "entry %v has no command", o.At)
	if x.session.Op != message.SessionCommand {
		return
	}
	h.Check(at.Index == x.effect && h.Results.right(serial, value), sessionsOnce,
		"command %d at %d gets the result %v of entry %d, and took effect at %d", serial, o.At.Index,
		value, at.Index, x.effect)
	// Modify the result, to test that a later retry does not see the change. Do so only for a first attempt on the
	// leader, where no other caller can share the pointer yet.
	if at == o.At && o.Member.Status.Role == core.Leader {
		spoil(value)
	}
}

// ResultLost checks a report that a command was applied but its result was lost. Only two causes are allowed: the
// result can't be serialized, or a disk-backed state machine has restarted.
func (h *History) ResultLost(o *Op, serial uint64) {
	h.Check(h.committed[o.At.Index-1].effect != 0, sessionsOnce,
		"command %d at %d is reported as applied, and has not taken effect", serial, o.At.Index)
	h.Check(h.Excuse(LostResult, h.Databases || h.Results.perishable(serial)), sessionsOnce,
		"the result of command %d at %d is lost", serial, o.At.Index)
}

// Replayed checks a member's description of entry i against the committed history. The flags say whether the entry
// executed a command, and whether it restored a backup.
func (h *History) Replayed(m *Member, i raft.Index, command, replaces bool) {
	x, r := &h.committed[i-1], h.restores.before(i)
	h.Check(command == (x.serial != 0 || x.effect == i) && replaces == (r != nil && r.Index == i),
		sessionsOnce, "m%d says of entry %d: it is a command: %v; it replaces the state: %v", m.Index, i,
		command, replaces)
}

// SessionExpired checks a command that failed with a "session expired" error. The command's log entry must not have
// been executed. If the client is still waiting for the result, its session must really have expired.
func (h *History) SessionExpired(o *Op, waits bool) {
	x := &h.committed[o.At.Index-1]
	h.Check(x.effect == 0 && !(waits && x.inSession), sessionsOnce,
		"the session of the command at %v is reported as expired, and is not", o.At)
}

// SessionGivenUp records the outcome with which a client stops retrying a session command. If the outcome is
// NotAppended, the command must not have taken effect, and must not do so later.
func (h *History) SessionGivenUp(serial uint64, o raft.Outcome) {
	if o == raft.NotAppended {
		h.Check(h.sessionCommands.effect[serial] == 0, sessionsOnce,
			"command %d is reported as not appended, and took effect at %d", serial, h.sessionCommands.effect[serial])
		h.sessionCommands.refused[serial] = true
	}
}
