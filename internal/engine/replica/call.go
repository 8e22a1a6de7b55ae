package replica

import (
	"context"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/member"
)

// call is one caller that waits for one answer. The goroutine that completes the call and the
// caller whose ctx ends race for state; the loser leaves the object to the winner. So no answer is
// lost, and only a caller that got its answer may use the object again.
type call struct {
	ready chan struct{} // capacity 1
	state atomic.Uint32
}

const (
	callWaiting uint32 = iota
	callCompleted
	callAbandoned
)

func newCall() call { return call{ready: make(chan struct{}, 1)} }

// wait returns nil once the call is completed, or ctx's error. After an error nobody will look at
// the answer.
func (c *call) wait(ctx context.Context) error {
	canceled := ctx.Done()
	if canceled == nil {
		<-c.ready
		return nil
	}
	select {
	case <-c.ready:
		return nil
	case <-canceled:
	}
	if c.state.CompareAndSwap(callWaiting, callAbandoned) {
		return ctx.Err()
	}
	<-c.ready
	return nil
}

// complete wakes the caller, who owns the object from here on. The answer must be stored before.
func (c *call) complete() {
	if c.state.CompareAndSwap(callWaiting, callCompleted) {
		c.ready <- struct{}{}
	}
}

// Abandoned reports whether the caller has stopped waiting.
func (c *call) Abandoned() bool { return c.state.Load() == callAbandoned }

// reset prepares the object for another call.
func (c *call) reset() { c.state.Store(callWaiting) }

// readCall is the caller of a read.
type readCall struct {
	call
	member.Read
	err error
}

func newReadCall() *readCall {
	r := &readCall{call: newCall()}
	r.Caller = r
	return r
}

// Ready implements member.Reader.
func (r *readCall) Ready(err error) {
	r.err = err
	r.complete()
}
