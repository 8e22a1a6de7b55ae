package snapshotter

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// budget bounds how many members do one kind of work at a time. A member that waits for its state
// machine or for a peer has its slot for a limited time, so that it holds up no other member. If it
// continues after that, it needs a slot again.
type budget struct {
	mu       sync.Mutex
	free     int
	reserved int // the last free slots are for urgent work
	// The claims that wait, oldest first; at most one for each member.
	urgent, routine list.List
}

// congested reports whether urgent work waits for a slot.
func (b *budget) congested() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.urgent.Len() > 0
}

// claim is the part of one member in a budget, whose lock guards it. One goroutine at a time calls
// hold and release.
type claim struct {
	budget  *budget
	held    bool
	urgent  bool
	queued  *list.Element // nil: it does not wait
	granted chan struct{} // closed when the waiting is over
	expiry  *time.Timer   // nil: none
}

// untilReleased is the time for work that waits for the disk only, which all members share.
const untilReleased = 0

// hold waits for a slot unless the claim has one, and keeps it for d from then on. The caller calls
// release in the end, also after an error.
func (c *claim) hold(ctx context.Context, d time.Duration) error {
	if granted := c.request(); granted != nil {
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

// request returns what to wait for; nil: the claim has a slot.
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
			c.urgent = true // work that has begun holds memory
		}
	})
	c.expiry = timer
}

// hurry puts the present or next work of the member before routine work.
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

// release ends the work.
func (c *claim) release() {
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.leave()
	c.urgent = false
}

// leave gives up the slot, or the place in the queue. The caller holds the lock, here and below.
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

// grant gives the free slots to the claims that wait.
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
