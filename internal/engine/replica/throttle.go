package replica

import (
	"container/list"
	"sync"
	"time"
)

// throttle limits how many slow commands a member has under way. A command in the log must be applied even if its caller
// has left, so the excess waits here, where a caller can still take its command back.
//
// Each name of a command has its own queue, so a flood of one command delays the others by only one window for each
// member. The queues are bounded, because their commands count as pending; see [Replica.admit].
type throttle struct {
	mu sync.Mutex
	// queues has an entry for each slow command that is under way.
	queues map[string]*throttleQueue
}

type throttleQueue struct {
	// underWay counts the tickets that were granted and not returned. It is positive while any ticket waits.
	underWay int
	// waiting holds values of type *ticket, the oldest first.
	waiting list.List
	// newestFirstUntil is the time until which the newest ticket is granted first. While callers give up, the oldest
	// of the others is about to do so too, and would leave before its answer.
	newestFirstUntil time.Duration
}

// newestFirstFor is how long a queue serves its newest caller first after a caller has given up.
const newestFirstFor = time.Second

// ticket is one command's request to pass the throttle.
type ticket struct {
	command string
	// tried is set if the leader runs the command twice, because of its trial.
	tried bool
	// granted is closed when the command may pass.
	granted chan struct{}
	// place is the ticket's element in its queue, or nil once it is granted.
	place *list.Element
}

// request queues a ticket, and grants as many as the window has room for. A ticket whose command has waited before goes to
// the front.
func (t *throttle) request(now time.Duration, k *ticket, window int, waitedBefore bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queues == nil {
		t.queues = map[string]*throttleQueue{}
	}
	q := t.queues[k.command]
	if q == nil {
		q = &throttleQueue{}
		t.queues[k.command] = q
	}
	if waitedBefore {
		k.place = q.waiting.PushFront(k)
	} else {
		k.place = q.waiting.PushBack(k)
	}
	q.grant(now, window)
}

// finish returns a ticket that was granted, or withdraws one that still waits.
func (t *throttle) finish(now time.Duration, k *ticket, window int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.queues[k.command]
	if k.place == nil {
		q.underWay--
	} else {
		q.waiting.Remove(k.place)
		q.newestFirstUntil = now + newestFirstFor
	}
	q.grant(now, window)
	if q.underWay == 0 {
		delete(t.queues, k.command)
	}
}

func (q *throttleQueue) grant(now time.Duration, window int) {
	for q.underWay < window && q.waiting.Len() > 0 {
		next := q.waiting.Front()
		if now < q.newestFirstUntil {
			next = q.waiting.Back()
		}
		k := q.waiting.Remove(next).(*ticket)
		k.place = nil
		q.underWay++
		close(k.granted)
	}
}
