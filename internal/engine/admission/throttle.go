package admission

import (
	"container/list"
	"slices"
	"sync"
	"time"
)

const (
	// newestFirstFor is how long a queue serves its newest caller first after a caller has given up.
	newestFirstFor = 2 * time.Second

	// The windows of all members add up, and may exceed the patience of the callers or of the leader. A member that notices
	// this uses only narrowShare of its window, which suits five flooded members. It returns to the whole window
	// gradually, over widenTime, so that few calls are late when the window becomes too wide again.
	narrowShare = 0.2
	widenTime   = time.Minute

	// backlogWindows is the backlog up to which more calls may pass than the estimate allows. It is above 1, so that calls
	// also pass beside an import, which keeps a backlog of one window. With a plain state machine, a short backlog lets no
	// quick command pass, so the backlog may be as long as a call's reserve.
	backlogWindows = 1.25
)

// Throttle limits the running time of the slow commands that a member has under way. A command in the log must be applied
// even if its caller has left, so the excess waits here, where a caller can still take its command back.
//
// Each name of a command has its own queue, and the queues take turns. They are bounded, because their commands count
// as [Pending]. The zero value is ready, and the methods may be called concurrently.
//
// Invariant: while a ticket waits, another one is under way, whose return will grant further tickets.
type Throttle struct {
	mu sync.Mutex
	// queues has an element for each command with a ticket, in the order of their turns.
	queues []*throttleQueue
	// narrowUntil is the time from which the whole window is used again.
	narrowUntil time.Duration
}

type throttleQueue struct {
	command string
	// cost estimates the time for which one call occupies the leader.
	cost time.Duration
	// mean is the part of that estimate which may fall only gradually; see setCost. It was last set at the time meanAt.
	mean, meanAt time.Duration
	// capacity is the number of calls for which the state machine has shown to have time. They pass whatever they cost.
	capacity int
	// underWay counts the tickets that were granted and not returned.
	underWay int
	// waiting holds values of type *Ticket, the oldest first.
	waiting list.List
	// newestFirstUntil is the time until which the newest ticket is granted first. While callers give up, the oldest
	// of the others is about to do so too, and would leave before its answer.
	newestFirstUntil time.Duration
}

// Waiter waits for a [Ticket].
type Waiter interface {
	// Grant is called once, when the command may be proposed. It must neither block nor call the [Throttle].
	Grant()
}

// Ticket is one command's request to pass the [Throttle].
type Ticket struct {
	call    Call
	waiter  Waiter
	entered entrance
	queue   *throttleQueue
	// place is the ticket's element in its queue, or nil once it is granted.
	place *list.Element
}

// Command returns the name of the ticket's command.
func (k *Ticket) Command() string { return k.call.Command }

// TookMostOf reports whether a call has spent most of its time behind the throttle, rather than waiting for it. That is
// true of a quick command, whose ticket is nil.
func (k *Ticket) TookMostOf(begun, now time.Duration) bool {
	return k == nil || now-k.entered.at > k.entered.at-begun
}

// allowance has the present figures by which the throttle grants tickets.
type allowance struct {
	// now and busy are the values of Facts.Now and Facts.Busy.
	now, busy time.Duration
	// cost is the mean time for which one call of the ticket's command occupies the leader. The command's last or present run
	// suggests the time latestCost instead.
	cost, latestCost time.Duration
	// capacity is the result of [passage.capacity] if the ticket's command has been applied, and otherwise 0.
	capacity int
	// Tickets are granted until their costs exceed window, and at least minCalls of them are under way.
	window   time.Duration
	minCalls int
}

func allowanceFor(c Call, f Facts, e Estimate) allowance {
	a := allowance{now: f.Now, busy: f.Busy, cost: e.Mean, latestCost: e.Latest, window: f.window(), minCalls: f.MinCalls}
	if c.Tried {
		a.cost, a.latestCost = 2*e.Mean, 2*e.Latest
		// A leader whose trial hangs is replaced only if it sees that another command waits.
		if f.Leads {
			a.minCalls = 2
		}
	}
	return a
}

// Request queues a ticket, and grants as many as the window has room for. A ticket whose command has waited before goes to
// the front. Pass the ticket to [Throttle.Applied] or [Throttle.Return] when the command has run or failed, even if its caller leaves earlier.
func (t *Throttle) Request(c Call, f Facts, e Estimate, w Waiter) *Ticket {
	k, a := &Ticket{call: c, waiter: w}, allowanceFor(c, f, e)
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.IndexFunc(t.queues, func(q *throttleQueue) bool { return q.command == k.call.Command })
	if i < 0 {
		i = len(t.queues)
		t.queues = append(t.queues, &throttleQueue{command: k.call.Command})
	}
	q := t.queues[i]
	k.queue = q
	q.setCost(a)
	if c.WaitedBefore {
		k.place = q.waiting.PushFront(k)
	} else {
		k.place = q.waiting.PushBack(k)
	}
	t.grant(a)
	return k
}

// Applied returns the ticket of a command that has just been applied.
func (t *Throttle) Applied(k *Ticket, f Facts, e Estimate) {
	backlog := scale(f.window(), backlogWindows)
	if !f.Named {
		backlog = max(backlog, k.call.reserve(f))
	}
	a := allowanceFor(k.call, f, e)
	a.capacity = int(k.entered.passageUntil(f, k.call.Tried).capacity(backlog))
	t.finish(k, a)
}

// Return returns the ticket of a command that was not applied, or withdraws a ticket that still waits.
func (t *Throttle) Return(k *Ticket, f Facts, e Estimate) { t.finish(k, allowanceFor(k.call, f, e)) }

func (t *Throttle) finish(k *Ticket, a allowance) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := k.queue
	q.setCost(a)
	if k.place == nil {
		q.underWay--
		q.setCapacity(k, a.capacity)
	} else {
		q.waiting.Remove(k.place)
		q.newestFirstUntil = a.now + newestFirstFor
	}
	if q.underWay == 0 && !q.hasWaiting() {
		t.queues = slices.DeleteFunc(t.queues, func(other *throttleQueue) bool { return other == q })
	}
	t.grant(a)
}

// NoteLate records that a proposed command has waited too long for its caller or for the leader. It narrows the window,
// unless the window has room, and so is unlikely to be the cause.
func (t *Throttle) NoteLate(now time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.ContainsFunc(t.queues, (*throttleQueue).hasWaiting) {
		t.narrowUntil = now + widenTime
		for _, q := range t.queues {
			q.capacity = 0
		}
	}
}

// HasWaiting reports whether any call waits for its ticket.
func (t *Throttle) HasWaiting() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.queues, (*throttleQueue).hasWaiting)
}

func (t *Throttle) grant(a allowance) {
	narrowed := (1 - narrowShare) * float64(max(t.narrowUntil-a.now, 0)) / float64(widenTime)
	window := a.window - time.Duration(narrowed*float64(a.window))
	// The calls that probe for a batch's overhead make others late as well, so their number narrows with the window.
	minCalls := max(int((1-narrowed)*float64(a.minCalls)), min(a.minCalls, 2))
	calls, work := 0, time.Duration(0)
	for _, q := range t.queues {
		// A command within its equal part of the window does not wait for the others, which may be far slower.
		for q.hasWaiting() && (q.work()+q.cost <= window/time.Duration(len(t.queues)) || q.underWay < q.capacity) {
			q.grantNext(a)
		}
		calls, work = calls+q.underWay, work+q.work()
	}
	for work <= window || calls < minCalls {
		i := slices.IndexFunc(t.queues, (*throttleQueue).hasWaiting)
		if i < 0 {
			return
		}
		q := t.queues[i]
		q.grantNext(a)
		calls, work = calls+1, work+q.cost
		t.queues = append(slices.Delete(t.queues, i, i+1), q)
	}
}

// setCost adopts a new estimate. While the newest calls are served first, those that have run say little about those that wait:
// a few quick ones would let many slow ones into the log. So the mean then takes about a window to halve.
func (q *throttleQueue) setCost(a allowance) {
	var least time.Duration
	if a.now < q.newestFirstUntil {
		least = time.Duration(float64(q.mean) * float64(a.window) / float64(a.window+max(a.now-q.meanAt, 0)))
	}
	q.mean, q.meanAt = max(a.cost, least), a.now
	q.cost = max(q.mean, a.latestCost)
}

// setCapacity adopts the capacity that the passage of a returned ticket has shown.
func (q *throttleQueue) setCapacity(k *Ticket, capacity int) {
	if capacity > int(k.entered.position) {
		// A passage with time to spare does not contradict an earlier one with a higher position.
		capacity = max(capacity, q.capacity-1)
	}
	// Keep little room for later calls, which may be slower.
	q.capacity = min(capacity, minGrowth*(q.underWay+q.waiting.Len()+1))
}

func (q *throttleQueue) hasWaiting() bool { return q.waiting.Len() > 0 }

// work returns the estimated running time of the calls under way.
func (q *throttleQueue) work() time.Duration { return time.Duration(q.underWay) * q.cost }

func (q *throttleQueue) grantNext(a allowance) {
	next := q.waiting.Front()
	if a.now < q.newestFirstUntil {
		next = q.waiting.Back()
	}
	k := q.waiting.Remove(next).(*Ticket)
	q.underWay++
	k.place, k.entered = nil, entrance{position: int64(q.underWay), at: a.now, busy: a.busy}
	k.waiter.Grant()
}
