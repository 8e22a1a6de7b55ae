//go:build go1.27

package raft

import (
	"context"
	"errors"
	"time"

	"github.com/jraft-go/jraft/node"
)

// Apply replicates a command. Only the leader accepts it. While too many commands are pending, it
// blocks for up to timeout, or without a limit if that is 0; the error is then [ErrEnqueueTimeout].
// The same timeout bounds the command's wait for the end of a [Raft.Restore].
//
// After [ErrLeadershipLost] and [ErrRaftShutdown] the command may still be applied. After
// [ErrNotLeader], [ErrLeadershipTransferInProgress] and [ErrEnqueueTimeout] it will not.
func (r *Raft) Apply(cmd []byte, timeout time.Duration) ApplyFuture {
	return r.submit(&Log{Data: cmd}, timeout)
}

// ApplyLog is like [Raft.Apply], but takes the command from log.Data and log.Extensions.
func (r *Raft) ApplyLog(log Log, timeout time.Duration) ApplyFuture {
	return r.submit(&Log{Data: log.Data, Extensions: log.Extensions}, timeout)
}

// Barrier appends an entry that the state machine does not see. Its future completes when all
// entries before it are applied. Timeout and errors are those of [Raft.Apply].
func (r *Raft) Barrier(timeout time.Duration) Future {
	return r.submit(&Log{Type: LogBarrier}, timeout)
}

func (r *Raft) submit(l *Log, timeout time.Duration) *future {
	if l.Type == LogBarrier {
		metrics.count("barrier")
	} else {
		metrics.count("apply")
	}
	c := newCommand(l, timeout)
	if !r.held.add(c) {
		r.send(c)
	}
	return c.result
}

// command is a call of Apply, ApplyLog or Barrier that the node has yet to accept.
type command struct {
	data      []byte
	isBarrier bool
	// ctx ends with the call's timeout.
	ctx    context.Context
	cancel context.CancelFunc
	result *future
}

func newCommand(l *Log, timeout time.Duration) command {
	ctx, cancel := enqueueContext(timeout)
	return command{data: packCommand(l), isBarrier: l.Type == LogBarrier, ctx: ctx, cancel: cancel, result: newFuture()}
}

// send passes a command to the node, even during a restore. It blocks while too many commands are pending.
func (r *Raft) send(c command) *future {
	defer c.cancel()
	f := c.result
	r.Node().SubmitWait(c.ctx, c.data, func(result node.Result, err error) {
		f.index, f.response = uint64(result.Index), result.Value
		if errors.Is(err, context.DeadlineExceeded) {
			f.finish(ErrEnqueueTimeout)
		} else {
			f.finish(r.theirError(err))
		}
	}, node.NoForward())
	return f
}

func enqueueContext(timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout <= 0 {
		return context.Background(), func() {}
	}
	return context.WithTimeout(context.Background(), timeout)
}

// leading returns the member's status, and an error unless the member is the leader.
func (r *Raft) leading() (node.Status, error) {
	s := r.Node().Status()
	switch r.stateOf(&s) {
	case Shutdown:
		return s, ErrRaftShutdown
	case Leader:
		return s, nil
	}
	return s, ErrNotLeader
}

// leadershipContext returns a context for a call that needs leadership. When this member stops being the leader of
// s.Term, the context is canceled after the given grace period. Otherwise the call would wait indefinitely for the next
// leader.
func (r *Raft) leadershipContext(s node.Status, grace time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(r.life)
	go func() {
		defer cancel()
		for e := range r.Node().Events(ctx) {
			if e.Status.Role != node.Leader || e.Status.Term != s.Term {
				break
			}
		}
		select {
		case <-time.After(grace):
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
