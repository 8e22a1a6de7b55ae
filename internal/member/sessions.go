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

// Attempts decides whether to retry one command. A command of a session can be retried until its outcome is known,
// because the group applies it only once.
type Attempts struct {
	// Plain is set if the command belongs to no session. It is then retried only if it was not appended.
	Plain bool
	// All is set if this value tracks every attempt of the command: nobody else has proposed it, or will do so.
	All   bool
	maybe bool // an earlier attempt may have been appended
}

// Failed records a failed attempt, and returns whether and when to retry. The returned outcome is the one to report if
// the result is [RetryNever], or if the caller gives up.
func (a *Attempts) Failed(o raft.Outcome, cause error) (Retry, raft.Outcome) {
	is := func(err error) bool { return errors.Is(cause, err) }
	if a.Plain && (o != raft.NotAppended || !is(raft.ErrNoLeader) && !is(raft.ErrTransferring)) {
		return RetryNever, o
	}
	if is(raft.ErrSessionExpired) {
		if o == raft.Unknown && a.All && !a.maybe {
			o = raft.NotAppended // this was the only attempt, and the group ignored it
		}
		return RetryNever, o
	}
	if is(raft.ErrCompacted) { // a snapshot has replaced the entry; a retry gets the result from its sessions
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

// Numbers assigns sequence numbers to the commands of a session, and tracks which of them are unanswered.
type Numbers struct {
	last     uint64
	answered uint64          // all commands up to this number are answered, or won't be retried
	later    map[uint64]bool // the answered commands with higher numbers
}

// Next returns the number of the next command, and the number up to which all commands are answered. It returns false
// if the oldest unanswered command is too far behind, because the group would then have to remember too many results.
func (n *Numbers) Next() (number, answered uint64, ok bool) {
	if n.last-n.answered >= apply.SessionWindow {
		return 0, 0, false
	}
	n.last++
	return n.last, n.answered, true
}

// Answered records that a command won't be retried. It reports whether that has made room for more commands.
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
