package replica

import (
	"context"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/member"
)

// call represents a caller that waits for one result. Two goroutines race to change the field state: the one that
// completes the call, and the caller when its context ends. The winner owns the object. So no result is lost, and only
// a caller that has received its result may reuse the object.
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

// wait returns nil once the call is completed, or ctx's error. After an error the result is discarded.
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

// complete wakes the caller, which then owns the object. Store the result before calling complete.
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
