package member

import (
	"errors"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// Retry says what to wait for before a command of a session is proposed again.
type Retry uint8

// The reasons to wait.
const (
	RetryNever    Retry = iota // the outcome is final
	RetryLeader                // until a leader is known
	RetryTransfer              // until another member leads, or the transfer has failed
	RetryProgress              // until pending commands are done
)

// Attempts are the attempts to have one command applied. A command of a session can be repeated
// until its outcome is known, because the group applies it once.
type Attempts struct {
	// Plain: the command belongs to no session, so it is repeated only if it was not appended.
	Plain bool
	// All: nobody else has tried, or will try.
	All   bool
	maybe bool // one of them may have been appended
}

// Failed returns what follows when an attempt has failed with that outcome and cause. With
// [RetryNever], or if the caller gives up, the outcome of the command is the one returned.
func (a *Attempts) Failed(o raft.Outcome, cause error) (Retry, raft.Outcome) {
	is := func(err error) bool { return errors.Is(cause, err) }
	if a.Plain && (o != raft.NotAppended || !is(raft.ErrNoLeader) && !is(raft.ErrTransferring)) {
		return RetryNever, o
	}
	if is(raft.ErrSessionExpired) {
		if o == raft.Unknown && a.All && !a.maybe {
			o = raft.NotAppended // the only attempt, and the group has ignored it
		}
		return RetryNever, o
	}
	if is(raft.ErrCompacted) { // a snapshot has replaced the entry, and has the result
		a.maybe = true
		return RetryLeader, o
	}
	lost := o == raft.Unknown
	a.maybe = a.maybe || lost
	if a.maybe && o == raft.NotAppended {
		o = raft.Unknown
	}
	switch {
	case o == raft.Committed, is(raft.ErrStopped), is(raft.ErrFailed), is(raft.ErrRemoved),
		raft.IsTimeout(cause):
		return RetryNever, o
	case is(raft.ErrTransferring):
		return RetryTransfer, o
	case is(raft.ErrBusy):
		return RetryProgress, o
	case lost, is(raft.ErrNoLeader), is(raft.ErrLeadershipLost):
		return RetryLeader, o
	}
	return RetryNever, o
}

// Numbers numbers the commands of a session, and keeps track of those without an answer.
type Numbers struct {
	last     uint64
	answered uint64          // all up to this number are answered, or won't be repeated
	later    map[uint64]bool // those above that are, too
}

// Next returns the number of the next command, and up to which number all are answered. It returns
// false if an old command has no answer yet, so that the group would have to remember too many.
func (n *Numbers) Next() (number, answered uint64, ok bool) {
	if n.last-n.answered >= apply.SessionWindow {
		return 0, 0, false
	}
	n.last++
	return n.last, n.answered, true
}

// Answered records that a command won't be repeated. It reports whether there is room for more.
func (n *Numbers) Answered(number uint64) (room bool) {
	if n.later == nil {
		n.later = map[uint64]bool{}
	}
	n.later[number] = true
	for n.later[n.answered+1] {
		n.answered++
		delete(n.later, n.answered)
		room = true
	}
	return room
}
