// Package lazytimeout has a context with a timeout that costs almost nothing until somebody waits for it.
package lazytimeout

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Context is a context like that of [context.WithTimeout], but it starts no timer and does not register with its parent
// until Done is called. Those two steps would be most of what package cluster adds to the cost of a read. A frequent wait
// avoids them by selecting on the results of [Context.Parts] itself.
type Context struct {
	parent context.Context
	end    time.Time

	// once guards started and cancel.
	once    sync.Once
	started context.Context
	cancel  context.CancelFunc

	isReleased atomic.Bool
}

// New returns a context that ends with its parent, or after d. Call [Context.Release] after its last use.
func New(parent context.Context, d time.Duration) *Context {
	return &Context{parent: parent, end: time.Now().Add(d)}
}

// Parts returns the two causes of the context's end: the parent's channel, and the time that is left.
func (c *Context) Parts() (canceled <-chan struct{}, left time.Duration) {
	return c.parent.Done(), time.Until(c.end)
}

func (c *Context) start() context.Context {
	c.once.Do(func() { c.started, c.cancel = context.WithDeadline(c.parent, c.end) })
	return c.started
}

// Release ends the context, and frees the timer if one was started.
func (c *Context) Release() {
	c.isReleased.Store(true)
	c.once.Do(func() { c.started, c.cancel = released, func() {} })
	c.cancel()
}

// released is a context that has ended.
var released = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// Deadline implements [context.Context].
func (c *Context) Deadline() (time.Time, bool) {
	if end, ok := c.parent.Deadline(); ok && end.Before(c.end) {
		return end, true
	}
	return c.end, true
}

// Done implements [context.Context].
func (c *Context) Done() <-chan struct{} { return c.start().Done() }

// Err implements [context.Context].
func (c *Context) Err() error {
	if !c.isReleased.Load() && c.parent.Err() == nil && time.Until(c.end) > 0 {
		return nil
	}
	return c.start().Err()
}

// Value implements [context.Context].
func (c *Context) Value(key any) any { return c.parent.Value(key) }
