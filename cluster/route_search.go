package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/cluster/internal/rpc"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// This file decides which replica a call tries next, and when it gives up. It has no I/O and no clock.

const (
	// readTimeouts is for how many election timeouts a replica may initially wait to be fresh enough for a query. The
	// wait doubles after each timeout.
	readTimeouts = 2
	// ownShare shortens the wait of readTimeouts by this factor if the replica is in the caller's own process.
	ownShare = 8
	// roundsPerTimeout is how often in an election timeout a call tries all replicas, at its maximum backoff.
	roundsPerTimeout = 20
	// suspectTimeouts is how many election timeouts a call remembers that a process stopped answering its query. If a
	// second process stops answering within that time, the query fails.
	suspectTimeouts = 60
	// watchTimeouts is how many election timeouts a watch or a poll may search for a replica. They need this limit,
	// because their contexts may never end.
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

	// These fields describe the current round.
	asked    []raft.PeerID
	hopeful  bool  // a replica refused for a reason that may be temporary
	missed   bool  // a replica could not be asked
	mismatch error // a replica's program has an incompatible definition of the query

	earlier   []raft.PeerID // processes whose release can't check a query's shape
	unchecked bool          // send the query to those processes without its shape

	awaits bool        // the last request only waited, and ran no query
	lost   raft.PeerID // the last process that stopped answering while it had the query
	lostAt time.Time

	heldAt time.Time // when the call began, or a replica was last serving it
}

// next returns the most promising process that was not tried in this round. It begins with the hinted leader and the
// processes in likely. The local replica comes last, unless it is one of those.
func (s *search) next(replicas []raft.PeerID, likely ...raft.PeerID) (to raft.PeerID, ok bool) {
	try := func(id raft.PeerID) bool {
		to = id
		return id != "" && !slices.Contains(s.asked, id)
	}
	tryRemote := func(id raft.PeerID) bool { return id != s.self && try(id) }
	if try(s.hint.ID) || slices.ContainsFunc(likely, try) || slices.ContainsFunc(replicas, tryRemote) ||
		slices.Contains(replicas, s.self) && try(s.self) {
		s.asked = append(s.asked, to)
		return to, true
	}
	return "", false
}

// unreachable records why nothing was sent to a process.
func (s *search) unreachable(to raft.PeerID, err error) {
	s.missed = true
	// The error of an unreachable leader says more than the other replicas' redirects to that leader, so keep it.
	if s.refusal == nil || to == s.hint.ID {
		s.refusal = err
	}
}

// attempt returns the call as it is sent to a process.
func (s *search) attempt(call *groupCall, to raft.PeerID) groupCall {
	attempt := *call
	s.awaits = call.poll
	switch {
	case !s.shaped(to):
		attempt.shape, attempt.followers = nil, false
	case to == s.self && call.op == opQuery && !call.anyVoter():
		// Wait only briefly for the local replica. If it lags, asking the leader is quicker.
		attempt.followers, attempt.patience = true, call.patience/ownShare
	case to != s.self:
		attempt.once = len(call.unless) > 0 && len(call.shape) > 0
	}
	return attempt
}

// shaped reports whether the query's shape (see bridge.Query) is included when the query is sent to the given process.
func (s *search) shaped(to raft.PeerID) bool {
	return !s.unchecked || !slices.Contains(s.earlier, to)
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
	case answered && call.op == opQuery && s.shaped(to) &&
		(is(raft.ErrVersion) || is(errors.ErrUnsupported)):
		if is(raft.ErrVersion) {
			s.mismatch = cause
		} else if !slices.Contains(s.earlier, to) {
			s.earlier = append(s.earlier, to)
		}
		if !call.followers { // let followers serve the query from now on, and retry the replicas that refused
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

// suspects reports whether a query must fail because it may have crashed process id, which has not answered it. A
// process can't recover from a stack overflow or exhausted memory, so retries could crash each replica in turn.
//
// A crash breaks the process's connections. So if the query was not interrupted (see rpc.ErrInterrupted), the process
// was already down, and the query is retried. It is retried only once, because not every transport can tell a crash
// from a process that was already down.
func (s *search) suspects(call *groupCall, id raft.PeerID, interrupted bool, now time.Time) bool {
	if call.op != opQuery || s.awaits {
		return false
	}
	second := s.lost != "" && s.lost != id && now.Sub(s.lostAt) < suspectTimeouts*s.timeout
	s.lost, s.lostAt = id, now
	return second || interrupted
}

// ended records a failed attempt of a watch. If the attempt lasted longer than call.patience, the replica counts as
// having served the watch until now.
func (s *search) ended(call *groupCall, cause error, begun, now time.Time) {
	unserved := errors.Is(cause, context.DeadlineExceeded) || errors.Is(cause, rpc.ErrNotServed) ||
		errors.Is(cause, rpc.ErrNoAnswer) && !errors.Is(cause, rpc.ErrInterrupted)
	if len(call.unless) > 0 && !unserved && now.Sub(begun) > call.patience {
		s.heldAt = now
	}
}

// abandoned returns an error if no replica has served a watch or a poll for too long.
func (s *search) abandoned(call *groupCall, now time.Time) error {
	limit := watchTimeouts * s.timeout
	if !call.waits() || now.Sub(s.heldAt) < limit {
		return nil
	}
	return fmt.Errorf("%w: no replica has served the call for %v, so changes may be missing; "+
		"continue on another process; the last attempt: %v", raft.ErrNoLeader, limit, s.refusal)
}

// endRound prepares the next round, and sets the pause before it. It returns an error if no replica
// knows the query.
func (s *search) endRound() error {
	// If the replicas that answered don't know the query, keep waiting for an unreachable replica. That replica has
	// often just restarted with a program that knows the query.
	if hopeful := s.hopeful || s.missed && s.mismatch != nil; !hopeful ||
		s.waited >= readTimeouts*s.timeout {
		if s.mismatch != nil {
			return s.mismatch
		}
		s.unchecked = len(s.earlier) > 0
	}
	s.pause = min(max(2*s.pause, time.Millisecond), s.timeout/roundsPerTimeout)
	s.waited += s.pause
	s.asked = s.asked[:0]
	s.hopeful, s.missed, s.mismatch = false, false, nil
	return nil
}

// judge splits the error of an attempt into the call's outcome and the cause.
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
	return !is(bridge.ErrFinal) && !is(raft.ErrBusy) && !is(raft.ErrTooLarge) && slices.ContainsFunc(elsewhere, is)
}
