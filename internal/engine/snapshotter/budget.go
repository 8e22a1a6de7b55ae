package snapshotter

import (
	"container/list"
	"context"
	"sync"
	"time"
)

// budget is a semaphore that limits how many members do one kind of snapshot work at a time. A member that waits for
// its state machine or for a peer keeps its slot only for a limited time, so that it can't block other members. To
// continue after that, it must acquire a slot again.
type budget struct {
	mu       sync.Mutex
	free     int
	reserved int // this many of the free slots are kept for urgent work
	// urgent and routine are the queues of waiting claims, oldest first. Each member has at most one claim.
	urgent, routine list.List
}

// congested reports whether urgent work waits for a slot.
func (b *budget) congested() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.urgent.Len() > 0
}

// claim is one member's request for a slot of a budget. The budget's lock guards it. Only one goroutine at a time may
// call hold and release.
type claim struct {
	budget  *budget
	held    bool
	urgent  bool
	queued  *list.Element // the claim's element in a queue, or nil if it is not waiting
	granted chan struct{} // closed when the waiting claim gets a slot
	expiry  *time.Timer   // takes the slot away when it fires; nil if the slot does not expire
}

// untilReleased makes hold keep a slot without a time limit. It is for work that waits only for the disk, which all
// members share anyway.
const untilReleased = 0

// hold acquires a slot, unless the claim already has one, and keeps it for at most d from now. The caller must
// eventually call release, even after an error.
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

// request queues the claim if necessary. It returns a channel to wait on, or nil if the claim has a slot.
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
			c.urgent = true // work that has begun holds memory, so it should resume first
		}
	})
	c.expiry = timer
}

// hurry gives the member's current or next work priority over routine work.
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

// release gives up the slot, and resets the claim's priority.
func (c *claim) release() {
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.leave()
	c.urgent = false
}

// leave gives up the slot, or the position in the queue. This and the following methods require the budget's lock.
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

// grant assigns the free slots to waiting claims, urgent ones first.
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
