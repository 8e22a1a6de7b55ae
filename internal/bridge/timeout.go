package bridge

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Timeout is a context like that of [context.WithTimeout], but it starts no timer and does not register with its parent
// until Done is called. Those two steps would be most of what package cluster adds to the cost of a read. A frequent wait
// avoids them by selecting on the results of [Timeout.Parts] itself.
type Timeout struct {
	parent context.Context
	end    time.Time

	// once guards started and cancel.
	once    sync.Once
	started context.Context
	cancel  context.CancelFunc

	isReleased atomic.Bool
}

// NewTimeout returns a context that ends with its parent, or after d. Call [Timeout.Release] after its last use.
func NewTimeout(parent context.Context, d time.Duration) *Timeout {
	return &Timeout{parent: parent, end: time.Now().Add(d)}
}

// Parts returns the two causes of the context's end: the parent's channel, and the time that is left.
func (t *Timeout) Parts() (canceled <-chan struct{}, left time.Duration) {
	return t.parent.Done(), time.Until(t.end)
}

func (t *Timeout) start() context.Context {
	t.once.Do(func() { t.started, t.cancel = context.WithDeadline(t.parent, t.end) })
	return t.started
}

// Release ends the context, and frees the timer if one was started.
func (t *Timeout) Release() {
	t.isReleased.Store(true)
	t.once.Do(func() { t.started, t.cancel = released, func() {} })
	t.cancel()
}

// released is a context that has ended.
var released = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// Deadline implements [context.Context].
func (t *Timeout) Deadline() (time.Time, bool) {
	if end, ok := t.parent.Deadline(); ok && end.Before(t.end) {
		return end, true
	}
	return t.end, true
}

// Done implements [context.Context].
func (t *Timeout) Done() <-chan struct{} { return t.start().Done() }

// Err implements [context.Context].
func (t *Timeout) Err() error {
	if !t.isReleased.Load() && t.parent.Err() == nil && time.Until(t.end) > 0 {
		return nil
	}
	return t.start().Err()
}

// Value implements [context.Context].
func (t *Timeout) Value(key any) any { return t.parent.Value(key) }
