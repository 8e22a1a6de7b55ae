package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
)

// This file decides which replica a call tries next, and when it gives up. It has no I/O and no clock.

const (
	// readTimeouts is how many election timeouts a lagging replica gets to catch up before a query on it times out. The
	// limit doubles after each attempt that times out.
	readTimeouts = 2
	// ownShare shortens a query's wait for a lagging local replica, to 1/ownShare of the wait for a remote one.
	ownShare = 8
	// roundsPerTimeout caps the backoff between two passes over a group's replicas: the longest pause is the election
	// timeout divided by this number.
	roundsPerTimeout = 20
	// suspectTimeouts is a time window, in election timeouts. If two processes fail to answer a query within it, the
	// query may be crashing them, and is not retried.
	suspectTimeouts = 60
	// watchTimeouts is how many election timeouts a blocking query (a watch or a long poll) may go without a replica
	// that serves it. The limit is needed because such queries often have no deadline.
	watchTimeouts = 10
)

// search is the state of one call that looks for a replica to serve it. It tries the replicas in rounds.
type search struct {
	self    raft.PeerID
	timeout time.Duration // the election timeout

	hint    raft.Peer // the leader that the last refusal has named
	refusal error     // why the last attempt failed
	pause   time.Duration
	waited  time.Duration // sum of all pauses

	// The following fields are reset after each pass over the group's replicas. asked lists the processes tried in this
	// pass.
	asked   []raft.PeerID
	hopeful bool // a replica refused for a reason that may be temporary
	// missed is true if some replica was unreachable, or did not answer.
	missed bool
	// mismatch is the error from a replica whose application defines the query differently than the caller's does.
	mismatch error

	// awaits is true if the last request was a long poll. A poll runs no query code, so it can't have crashed the
	// replica.
	awaits bool
	// lost is the last process that was sent the query, and never answered.
	lost   raft.PeerID
	lostAt time.Time

	// heldAt is when a replica was last known to be serving the call. Initially it is when the call began.
	heldAt time.Time
}

// next returns a process not yet tried in this pass. It prefers the leader from the last redirect, then the caller's
// guesses, then remote replicas, and finally the local replica.
func (s *search) next(replicas []raft.PeerID, likely ...raft.PeerID) (to raft.PeerID, ok bool) {
	try := func(id raft.PeerID) bool {
		to = id
		return id != "" && !slices.Contains(s.asked, id)
	}
	tryRemote := func(id raft.PeerID) bool { return id != s.self && try(id) }
	if try(s.hint.ID) || slices.ContainsFunc(likely, try) || slices.ContainsFunc(replicas, tryRemote) ||
		(slices.Contains(replicas, s.self) && try(s.self)) {
		s.asked = append(s.asked, to)
		return to, true
	}
	return "", false
}

// unreachable records why nothing was sent to a process.
func (s *search) unreachable(to raft.PeerID, err error) {
	s.missed = true
	// Keep an earlier error, unless it is the leader that is unreachable. That failure tells the caller more than a
	// follower's redirect does.
	if s.refusal == nil || to == s.hint.ID {
		s.refusal = err
	}
}

// attempt returns a copy of call, with the options adjusted for the destination process.
func (s *search) attempt(call *groupCall, to raft.PeerID) groupCall {
	attempt := *call
	s.awaits = call.poll
	switch {
	case to == s.self && call.op == opQuery && !call.anyVoter():
		// Wait only briefly for the local replica. If it lags, asking the leader is quicker.
		attempt.followers, attempt.patience = true, call.patience/ownShare
	case to != s.self:
		attempt.once = len(call.unless) > 0
	}
	return attempt
}

// failed records the cause of an attempt that has had no effect. It returns the error that ends the call, or nil if the
// call should be retried.
func (s *search) failed(call *groupCall, to raft.PeerID, cause error, now time.Time) error {
	is := func(err error) bool { return errors.Is(cause, err) }
	answered := !is(rpc.ErrNotServed) && !is(rpc.ErrNoAnswer)
	s.missed = s.missed || !answered
	switch {
	case is(rpc.ErrNoAnswer) && s.suspects(call, to, is(rpc.ErrInterrupted), now):
		return fmt.Errorf("%w: the query is not passed on, because it may be what has ended the "+
			"process that ran it: %w", raft.ErrNoLeader, cause)
	case answered && call.op == opQuery && is(raft.ErrVersion):
		s.mismatch = cause
		// This replica can't run the query, but a follower on another version might. Allow follower reads, and retry
		// all other replicas.
		if !call.followers {
			call.followers, s.hopeful, s.asked = true, false, []raft.PeerID{to}
		}
		s.refusal = cause
		return nil
	case is(raft.ErrNotAllowed) && s.waited >= attemptTimeouts*s.timeout, !mayMoveOn(cause):
		return cause
	case is(context.DeadlineExceeded):
		call.patience = min(2*call.patience, time.Hour)
	}
	s.hopeful, s.refusal = s.hopeful || answered, cause
	return nil
}

// suspects reports whether an unanswered query may have crashed process id, for example by a stack overflow. Retrying
// such a query could crash every replica.
//
// A query is suspect if the process was alive when it was sent (rpc.ErrInterrupted). Some transports can't tell, so it
// is also suspect once two processes have failed to answer.
func (s *search) suspects(call *groupCall, id raft.PeerID, interrupted bool, now time.Time) bool {
	if call.op != opQuery || s.awaits {
		return false
	}
	second := s.lost != "" && s.lost != id && now.Sub(s.lostAt) < suspectTimeouts*s.timeout
	s.lost, s.lostAt = id, now
	return second || interrupted
}

// ended restarts a watch's time limit for finding a replica, if a replica had been serving the watch before this
// attempt failed. Attempts shorter than call.patience don't count, because the replica may only have been catching up.
func (s *search) ended(call *groupCall, cause error, begun, now time.Time) {
	unserved := errors.Is(cause, context.DeadlineExceeded) || errors.Is(cause, rpc.ErrNotServed) ||
		(errors.Is(cause, rpc.ErrNoAnswer) && !errors.Is(cause, rpc.ErrInterrupted))
	if len(call.unless) > 0 && !unserved && now.Sub(begun) > call.patience {
		s.heldAt = now
	}
}

// abandoned returns an error if the call is a blocking query (a watch or a long poll) that has gone too long without a
// replica to serve it.
func (s *search) abandoned(call *groupCall, now time.Time) error {
	limit := watchTimeouts * s.timeout
	if !call.waits() || now.Sub(s.heldAt) < limit {
		return nil
	}
	return fmt.Errorf("%w: no replica has served the call for %v, so changes may be missing; "+
		"continue on another process; the last attempt: %v", raft.ErrNoLeader, limit, s.refusal)
}

// endRound sets the backoff after a pass over the group's replicas. It returns an error if the call should give up,
// because no replica supports the query.
func (s *search) endRound() error {
	// If no reachable replica supports the query, wait for the unreachable ones. They may be restarting with a newer
	// program that does.
	if hopeful := s.hopeful || (s.missed && s.mismatch != nil); s.mismatch != nil &&
		(!hopeful || s.waited >= readTimeouts*s.timeout) {
		return s.mismatch
	}
	s.pause = min(max(2*s.pause, time.Millisecond), s.timeout/roundsPerTimeout)
	s.waited += s.pause
	s.asked = s.asked[:0]
	s.hopeful, s.missed, s.mismatch = false, false, nil
	return nil
}

// judge interprets the error of a failed attempt. It returns whether the call may have taken effect, and the underlying
// error without its raft.Error wrapper.
func (call *groupCall) judge(err error) (raft.Outcome, error) {
	outcome := raft.OutcomeOf(err)
	if e, ok := err.(*raft.Error); ok {
		err = e.Err
	}
	switch {
	case call.op == opQuery, errors.Is(err, rpc.ErrNotServed):
		outcome = raft.NotAppended
	case errors.Is(err, rpc.ErrReplyDropped):
		outcome = raft.Committed
	}
	return outcome, err
}

// elsewhere lists the errors after which another replica may still serve the call.
var elsewhere = []error{
	raft.ErrNotLeader, raft.ErrNoLeader, raft.ErrLeadershipLost, raft.ErrTransferring,
	raft.ErrRemoved, raft.ErrStopped, raft.ErrFailed, raft.ErrDiverged, context.DeadlineExceeded,
	rpc.ErrNotServed, rpc.ErrNoAnswer,
}

// mayMoveOn reports whether another attempt may succeed, after one that has had no effect.
func mayMoveOn(err error) bool {
	is := func(cause error) bool { return errors.Is(err, cause) }
	return !is(callerr.ErrFinal) && !is(raft.ErrBusy) && !is(raft.ErrTooLarge) && slices.ContainsFunc(elsewhere, is)
}
