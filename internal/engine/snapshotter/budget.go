package snapshotter

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// budget is a semaphore that limits how many members do one kind of snapshot work at a time. A slot can expire, so that
// a slow state machine or peer can't block other members. Its holder must then acquire a new slot.
type budget struct {
	mu   sync.Mutex
	free int
	// reserved is how many of the semaphore's free slots only high-priority requests may take.
	reserved int
	// urgent and routine are the semaphore's FIFO wait queues for high and normal priority. They contain at most one
	// *claim per member.
	urgent, routine list.List
}

// congested reports whether a high-priority request is waiting for the semaphore.
func (b *budget) congested() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.urgent.Len() > 0
}

// claim is one member's handle to a semaphore that limits concurrent snapshot work. budget.mu guards its fields. Only
// one goroutine at a time may acquire and release the semaphore through it.
type claim struct {
	budget *budget
	held   bool
	urgent bool
	// queued is this request's element in the semaphore's wait queue, or nil if it is not waiting.
	queued *list.Element
	// granted is closed when the waiting request acquires the semaphore.
	granted chan struct{}
	// expiry releases the semaphore when the holder's time is up. It is nil if there is no time limit.
	expiry *time.Timer

	// watch, if not nil, is told while the claim waits. It belongs to the goroutine that acquires the semaphore.
	watch *Watch
}

// untilReleased makes claim.hold keep the semaphore until it is released. Disk-bound work uses it, because the next
// holder would only wait for the same disk.
const untilReleased = 0

// hold acquires the semaphore, unless c already holds it. The semaphore is released automatically after d. The caller
// must still call c.release eventually, even after an error.
func (c *claim) hold(ctx context.Context, d time.Duration) error {
	if granted := c.request(); granted != nil {
		c.watch.setQueued(true)
		defer c.watch.setQueued(false)
		select {
		case <-granted:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	if d != untilReleased {
		c.expireAfter(d)
	}
	return nil
}

// request starts to acquire the semaphore. It returns a channel to wait on, or nil if c already holds the semaphore.
func (c *claim) request() <-chan struct{} {
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.stopExpiry()
	if !c.held && c.queued == nil {
		c.queued, c.granted = c.queue().PushBack(c), make(chan struct{})
		c.budget.grant()
	}
	return c.granted
}

func (c *claim) expireAfter(d time.Duration) {
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	var timer *time.Timer
	timer = time.AfterFunc(d, func() {
		c.budget.mu.Lock()
		defer c.budget.mu.Unlock()
		if c.expiry == timer {
			c.leave()
			// Give the member priority when it acquires the semaphore again, because its half-finished work uses
			// memory.
			c.urgent = true
		}
	})
	c.expiry = timer
}

// hurry gives high priority to the member's waiting request for the semaphore, or else to its next request.
func (c *claim) hurry() {
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.queued != nil && !c.urgent {
		c.queued = b.urgent.PushBack(b.routine.Remove(c.queued))
	}
	c.urgent = true
	b.grant()
}

// release releases the semaphore, and resets c to normal priority.
func (c *claim) release() {
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.leave()
	c.urgent = false
}

// leave releases the semaphore, or stops waiting for it. This method and those below it require budget.mu.
func (c *claim) leave() {
	c.stopExpiry()
	if c.queued != nil {
		c.queue().Remove(c.queued)
		c.queued, c.granted = nil, nil
	}
	if c.held {
		c.held = false
		c.budget.free++
		c.budget.grant()
	}
}

func (c *claim) stopExpiry() {
	if c.expiry != nil {
		c.expiry.Stop()
		c.expiry = nil
	}
}

func (c *claim) queue() *list.List {
	if c.urgent {
		return &c.budget.urgent
	}
	return &c.budget.routine
}

// grant hands the semaphore's free slots to waiting requests, those with high priority first.
func (b *budget) grant() {
	b.grantFrom(&b.urgent, 0)
	b.grantFrom(&b.routine, b.reserved)
}

func (b *budget) grantFrom(queue *list.List, leave int) {
	for ; b.free > leave && queue.Len() > 0; b.free-- {
		c := queue.Remove(queue.Front()).(*claim)
		close(c.granted)
		c.held, c.queued, c.granted = true, nil, nil
	}
}
