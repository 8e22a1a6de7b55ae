package member

import (
	"errors"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// Retry says whether and when a command is proposed again after a failed attempt.
type Retry uint8

// These values say whether and when a failed command is proposed again.
const (
	// RetryNever means that the command's outcome is final.
	RetryNever Retry = iota
	// RetryLeader means to retry once a leader is known.
	RetryLeader
	// RetryTransfer means to retry once the current leadership transfer has succeeded or failed.
	RetryTransfer
	// RetryProgress means that too many commands are pending: retry once some of them have been applied.
	RetryProgress
)

// Attempts decides whether to retry one command. A command of a session can be retried until its outcome is known,
// because the group applies it only once.
type Attempts struct {
	// Plain is set if the command has no client session, and so is not deduplicated. It is then retried only if it
	// certainly never reached the log.
	Plain bool
	// All is set if every attempt to propose the command is recorded here. Only then is it possible to prove that a
	// command whose session has expired never took effect.
	All   bool
	maybe bool // an earlier attempt may have been appended
}

// Failed records a failed attempt to propose the command, and returns whether and when to retry. It also returns the
// combined outcome of all attempts so far, which the caller reports to the client if it does not retry.
func (a *Attempts) Failed(o raft.Outcome, cause error) (Retry, raft.Outcome) {
	is := func(err error) bool { return errors.Is(cause, err) }
	if a.Plain && (o != raft.NotAppended || (!is(raft.ErrNoLeader) && !is(raft.ErrTransferring))) {
		return RetryNever, o
	}
	if is(raft.ErrSessionExpired) {
		if o == raft.Unknown && a.All && !a.maybe {
			// The command certainly had no effect: this attempt was rejected because the session had expired, and no
			// other attempt reached the log.
			o = raft.NotAppended
		}
		return RetryNever, o
	}
	// An installed snapshot has replaced the command's entry, so this member never saw the result. Retry: if the
	// command was applied, the session table returns the stored result.
	if is(raft.ErrCompacted) {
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
		apply.IsKeyRefusal(cause), raft.IsTimeout(cause):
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
	last uint64
	// answered is the sequence number up to which every command has got its reply or has been given up.
	answered uint64
	// later holds the sequence numbers of commands that finished out of order, while an earlier command is still
	// outstanding.
	later map[uint64]bool
}

// Next assigns the sequence number for a new command. It also returns the sequence number up to which all commands have
// been answered. It returns false if the window of outstanding commands is full; that window limits how many results
// the group must remember.
func (n *Numbers) Next() (number, answered uint64, ok bool) { return n.nextWithin(apply.SessionWindow) }

func (n *Numbers) nextWithin(window int) (number, answered uint64, ok bool) {
	if n.last-n.answered >= uint64(window) {
		return 0, 0, false
	}
	n.last++
	return n.last, n.answered, true
}

// Answered records that the command with the given sequence number won't be retried. It reports whether the window of
// outstanding commands has advanced, so that Next can assign more numbers.
func (n *Numbers) Answered(number uint64) (room bool) {
	if number == n.answered+1 && len(n.later) == 0 {
		n.answered++
		return true
	}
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
