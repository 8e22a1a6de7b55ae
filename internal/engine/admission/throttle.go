package admission

import (
	"container/list"
	"slices"
	"sync"
	"time"
)

const (
	// newestFirstFor is how long a queue serves its newest caller first after its oldest caller has given up.
	newestFirstFor = 2 * time.Second
	// maxHastyLead is by how much hasty calls may run longer than the patient ones that they pass. So the patient calls keep half of
	// their queue's running time in any flood, and a short rush of hasty calls is not held up.
	maxHastyLead = 2 * time.Second

	// The windows of all members add up, and may exceed the patience of the callers or of the leader. A member that notices
	// this uses only narrowShare of its window, which suits five flooded members. It returns to the whole window
	// gradually, over widenTime, so that few calls are late when the window becomes too wide again.
	narrowShare = 0.2
	widenTime   = time.Minute

	// ownSample is about how many of a queue's latest calls count for its mean. They should include some of its rare slow ones.
	ownSample = 128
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
	// ownCost is the mean time of the calls that have passed this queue, and applied is their number, up to ownSample. Unlike
	// cost, it does not depend on earlier work, on imports, or on the calls of other members.
	ownCost time.Duration
	applied int
	// underWay counts the tickets that were granted and not returned.
	underWay int
	// waiting holds values of type *Ticket, the oldest first. A call that has waited before counts as the oldest.
	waiting list.List
	// newestFirstUntil is the time until which the newest ticket is granted first. While callers give up, the oldest
	// of the others is about to do so too, and would leave before its answer.
	newestFirstUntil time.Duration
	// hastyUntil is the time until which the queue makes room for hasty calls, because one has given up behind a patient one. The
	// queue then keeps the backlog in the log short, and grants the newest hasty ticket first.
	hastyUntil time.Duration
	// cancelsUntil is the time until which a new call without a deadline counts as hasty, because such a call has been canceled
	// behind an older one. The context of an HTTP request has no deadline, however soon its client leaves.
	cancelsUntil time.Duration
	// hasty holds those tickets of waiting that could pass the oldest one when they arrived, the oldest first.
	hasty list.List
	// hastyLead is by how much the calls that have passed others have lately run longer than the rest; see maxHastyLead.
	hastyLead time.Duration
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
	// place is the ticket's element in queue.waiting, or nil once it is granted. hastyPlace is its element in queue.hasty, or nil.
	place, hastyPlace *list.Element
	// hasPassed is set if the ticket was granted before a patient one.
	hasPassed bool
}

// Command returns the name of the ticket's command.
func (k *Ticket) Command() string { return k.call.Command }

// TookMostOf reports whether a call has spent most of its time after its ticket was granted, rather than before. That is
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
	// Tickets are granted until their costs exceed window, and at least minCalls of them are under way.
	window   time.Duration
	minCalls int
}

func allowanceFor(c Call, f Facts, e Estimate) allowance {
	a := allowance{
		now: f.Now, busy: f.Busy, cost: c.runs() * e.Mean, latestCost: c.runs() * e.Latest, window: f.window(), minCalls: f.MinCalls,
	}
	// A leader whose trial hangs is replaced only if it sees that another command waits.
	if c.Tried && f.Leads {
		a.minCalls = 2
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
	q.add(k, a.now)
	t.grant(a)
	return k
}

// Applied returns the ticket of a command that has just been applied, and has itself run for the time ran.
func (t *Throttle) Applied(k *Ticket, f Facts, e Estimate, ran time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q, a := k.queue, allowanceFor(k.call, f, e)
	q.setCost(a)
	q.underWay--
	q.applied = min(q.applied+1, ownSample)
	ran *= k.call.runs()
	q.ownCost += (ran - q.ownCost) / time.Duration(q.applied)
	if k.hasPassed {
		q.hastyLead += ran
	} else {
		q.hastyLead = max(q.hastyLead-ran, 0)
	}

	p := k.entered.passageUntil(f, k.call.Tried)
	p.expected = time.Duration(p.position) * q.ownCost
	backlog := k.call.backlog(f, k.entered.at)
	if a.now < q.hastyUntil {
		// The backlog narrows with the window, because it may be what makes the hasty calls late.
		backlog = scale(f.leastBacklog(), t.openShare(a.now))
	}
	capacity := p.capacity(backlog)
	// The mean is slow to follow a command that turns dear.
	fitting := p.fitting(t.part(a), max(q.ownCost, ran))
	q.setCapacity(k, int(max(capacity, fitting)))
	t.grant(a)
}

// Return returns the ticket of a command that was not applied, or withdraws a ticket that still waits.
func (t *Throttle) Return(k *Ticket, f Facts, e Estimate) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q, a := k.queue, allowanceFor(k.call, f, e)
	q.setCost(a)
	if k.place == nil {
		q.underWay--
		q.capacity = 0
	} else {
		// A caller that leaves before an older one is merely hasty, and says nothing about the patient ones.
		if oldest := q.waiting.Front(); k.place == oldest {
			q.newestFirstUntil = a.now + newestFirstFor
		} else if k.call.mayPass(callAt(oldest)) {
			q.hastyUntil = a.now + newestFirstFor
		} else if k.call.Deadline == 0 {
			q.hastyUntil, q.cancelsUntil = a.now+newestFirstFor, a.now+newestFirstFor
		}
		q.remove(k)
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

// openShare returns the share of the window that is available; see narrowShare.
func (t *Throttle) openShare(now time.Duration) float64 {
	return 1 - (1-narrowShare)*float64(max(t.narrowUntil-now, 0))/float64(widenTime)
}

func (t *Throttle) window(a allowance) time.Duration { return scale(a.window, t.openShare(a.now)) }

// part returns each queue's equal part of the window.
func (t *Throttle) part(a allowance) time.Duration { return t.window(a) / time.Duration(len(t.queues)) }

// grant drops the empty queues, and grants as many tickets as there is room for.
func (t *Throttle) grant(a allowance) {
	t.queues = slices.DeleteFunc(t.queues, func(q *throttleQueue) bool { return q.underWay == 0 && !q.hasWaiting() })
	window := t.window(a)
	// The calls that probe for a batch's overhead make others late as well, so their number narrows with the window.
	minCalls := max(int(t.openShare(a.now)*float64(a.minCalls)), min(a.minCalls, 2))
	calls, work := 0, time.Duration(0)
	for _, q := range t.queues {
		// A command within its equal part of the window does not wait for the others, which may be far slower.
		for q.hasWaiting() && (q.work()+q.cost <= t.part(a) || q.underWay < q.capacity) {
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
	if q.callersGiveUp(a.now) {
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

func (q *throttleQueue) callersGiveUp(now time.Duration) bool { return now < q.newestFirstUntil }

func (q *throttleQueue) hasWaiting() bool { return q.waiting.Len() > 0 }

// work returns the estimated running time of the calls under way.
func (q *throttleQueue) work() time.Duration { return time.Duration(q.underWay) * q.cost }

func callAt(place *list.Element) Call { return place.Value.(*Ticket).call }

func (q *throttleQueue) add(k *Ticket, now time.Duration) {
	if k.call.WaitedBefore {
		k.place = q.waiting.PushFront(k)
		return
	}
	k.place = q.waiting.PushBack(k)
	if q.isHasty(k.call, now) {
		k.hastyPlace = q.hasty.PushBack(k)
	}
}

func (q *throttleQueue) remove(k *Ticket) {
	q.waiting.Remove(k.place)
	if k.hastyPlace != nil {
		q.hasty.Remove(k.hastyPlace)
	}
	k.place, k.hastyPlace = nil, nil
}

// isHasty reports whether a call may pass the oldest one that waits.
func (q *throttleQueue) isHasty(c Call, now time.Duration) bool {
	return c.mayPass(callAt(q.waiting.Front())) || (c.Deadline == 0 && now < q.cancelsUntil)
}

// servesHasty reports whether the newest hasty ticket goes before the oldest ticket.
func (q *throttleQueue) servesHasty(now time.Duration) bool {
	return now < q.hastyUntil && q.hastyLead < maxHastyLead && q.hasty.Len() > 0 && q.isHasty(callAt(q.hasty.Back()), now)
}

func (q *throttleQueue) grantNext(a allowance) {
	next, passes := q.waiting.Front(), false
	if q.callersGiveUp(a.now) {
		next = q.waiting.Back()
	} else if q.servesHasty(a.now) {
		next, passes = q.hasty.Back(), true
	}
	k := next.Value.(*Ticket)
	q.remove(k)
	q.underWay++
	k.hasPassed, k.entered = passes, entrance{position: int64(q.underWay), at: a.now, busy: a.busy}
	k.waiter.Grant()
}
