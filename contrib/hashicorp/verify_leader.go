//go:build go1.27

package raft

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	jraft "github.com/jraft-go/jraft/raft"
)

var errFSMStalled = errors.New("raft: VerifyLeader has waited for a state machine that makes no progress, so the state may be " +
	"stale; try again, and call it neither in the state machine nor under a lock that the state machine needs")

// VerifyLeader confirms with a quorum that this member leads. It also waits until the state machine has applied what was
// committed before the call.
//
// It fails if the state machine meanwhile makes no progress for three times Config.HeartbeatTimeout. That happens if the
// caller is the state machine, or holds a lock that the state machine needs.
func (r *Raft) VerifyLeader() Future {
	metrics.count("verify_leader")
	v, err := r.joinVerifications()
	if err != nil {
		return finished(err)
	}
	f := newFuture()
	go func() {
		_, err := r.Node().Read(v.ctx)
		v.ended.Add(1)
		f.finish(r.verdict(v, err))
	}()
	return f
}

// verifications is the state that the calls of VerifyLeader in one term share. A context and a timer for each call would cost
// more than the call itself.
type verifications struct {
	term jraft.Term
	// ctx ends with the leadership, or with the cause errFSMStalled.
	ctx context.Context
	// begun and ended count the calls.
	begun, ended atomic.Uint64
}

// joinVerifications counts a new call of VerifyLeader. It fails unless this member is the leader.
func (r *Raft) joinVerifications() (*verifications, error) {
	s, err := r.leading()
	if err != nil {
		return nil, err
	}
	for {
		old := r.verifying.Load()
		if old != nil && old.term >= s.Term && old.ctx.Err() == nil {
			old.begun.Add(1)
			return old, nil
		}
		leading, end := r.leadershipContext(s, 0)
		ctx, stall := context.WithCancelCause(leading)
		v := &verifications{term: s.Term, ctx: ctx}
		v.begun.Add(1)
		if r.verifying.CompareAndSwap(old, v) {
			go func() {
				defer end()
				stall(r.watchVerifications(v))
			}()
			return v, nil
		}
		stall(nil)
		end()
	}
}

// watchVerifications returns errFSMStalled once a call has waited for fsmPatience, while no call has ended and the FSM has made no
// progress. It returns nil when v.ctx ends.
func (r *Raft) watchVerifications(v *verifications) error {
	var lastFSM fsmProgress
	var lastEnded uint64
	wasWaiting := false
	for advanced := time.Now(); time.Since(advanced) < r.fsmPatience(); {
		select {
		case <-time.After(r.heartbeatTimeout() / 4):
		case <-v.ctx.Done():
			return nil
		}
		fsm, ended := r.fsmProgress(), v.ended.Load()
		if !wasWaiting || fsm != lastFSM || ended != lastEnded {
			advanced = time.Now()
		}
		lastFSM, lastEnded, wasWaiting = fsm, ended, v.begun.Load() > ended
	}
	return errFSMStalled
}

// verdict converts the result of the read behind a call of VerifyLeader.
func (r *Raft) verdict(v *verifications, readErr error) error {
	// The result does not reveal a loss of leadership, because a read also succeeds on a follower.
	if now, err := r.leading(); err == ErrNotLeader || now.Term != v.term {
		return ErrLeadershipLost
	}
	if readErr != nil && context.Cause(v.ctx) == errFSMStalled {
		return errFSMStalled
	}
	return r.theirError(readErr)
}
