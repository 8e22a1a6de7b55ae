package apply

import (
	"container/list"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// sessionsUndo records what [sessions.take] changes during a trial of commands, or for a batch that may find no room.
//
// Invariant: while it records, nothing changes the answers that the originals have. So those need no copy.
type sessionsUndo struct {
	// recording is true from begin to commit or rollBack.
	recording bool
	// answers, extraAnswers and bytes are the totals of the table before the trial.
	answers, extraAnswers, bytes int
	hadPipeline                  bool
	// originals holds the content that each changed session had before the trial.
	originals map[*session]session
	moves     []sessionMove
}

// sessionMove says where a session was in the table's order before it was added, used or removed.
type sessionMove struct {
	session *session
	// listed is false if the session was not in the table.
	listed bool
	// next is the ID of the session that followed, or "" if this one was the last.
	next raft.SessionID
}

// begin makes the table record its changes until commit or rollBack is called.
func (t *sessions) begin() {
	t.undo = sessionsUndo{recording: true, answers: t.answers, extraAnswers: t.extraAnswers, bytes: t.bytes, hadPipeline: t.hadPipeline}
}

// record must be called before a session is changed, moved or removed. e is nil for a session that is being added.
func (t *sessions) record(s *session, e *list.Element) {
	if t.undo.recording {
		t.recordMove(s, e)
	}
}

// recordMove is separate, so that the compiler inlines [sessions.record].
func (t *sessions) recordMove(s *session, e *list.Element) {
	u := &t.undo
	if n := len(u.moves); n > 0 && u.moves[n-1].session == s {
		return // undoing that move undoes this one too
	}
	move := sessionMove{session: s, listed: e != nil}
	if e != nil && e.Next() != nil {
		move.next = e.Next().Value.(*session).id
	}
	u.moves = append(u.moves, move)
	if _, saved := u.originals[s]; saved {
		return
	}
	if u.originals == nil {
		u.originals = map[*session]session{}
	}
	u.originals[s] = *s
}

// commit keeps all changes since begin.
func (t *sessions) commit() {
	for s, original := range t.undo.originals {
		clear(original.answers[:countUpTo(original.answers, s.answered)]) // the session may still use that array
		if original.wide != s.wide {
			original.wide.recycle()
		}
	}
	t.undo = sessionsUndo{}
}

// rollBack undoes all changes since begin.
func (t *sessions) rollBack() {
	t.keys.rollBack()
	u := t.undo
	for _, move := range slices.Backward(u.moves) {
		id := move.session.id
		if e := t.byID[id]; e != nil {
			t.order.Remove(e)
			delete(t.byID, id)
		}
		switch {
		case !move.listed:
		case move.next == "":
			t.byID[id] = t.order.PushBack(move.session)
		default:
			t.byID[id] = t.order.InsertBefore(move.session, t.byID[move.next])
		}
	}
	for s, original := range u.originals {
		if s.wide != original.wide {
			s.wide.recycle()
		}
		*s = original
	}
	t.hadPipeline = u.hadPipeline
	t.answers, t.extraAnswers, t.bytes, t.undo = u.answers, u.extraAnswers, u.bytes, sessionsUndo{}
}
