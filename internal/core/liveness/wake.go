package liveness

import (
	"time"
)

// A change in a peer's state can affect thousands of groups, and each may start an election when it is woken. So groups
// are woken in batches, only as fast as the processes can handle them. Otherwise user requests would queue behind all
// that work.
const (
	// wakeSteps is how many batches of groups are woken per heartbeat interval.
	wakeSteps = 10
	// wakeBatch is the initial number of idle groups woken per batch (by default, 6,400 per second). Each batch may
	// grow by this much, up to wakeBatchMost. Growth is slow because overload shows only several batches later.
	wakeBatch     = 64
	wakeBatchMost = 10 * wakeBatch
	// wakeBatchLagging is the most idle groups woken per batch while this process is overloaded, that is, while its
	// queueing delay is at least a heartbeat interval.
	wakeBatchLagging = 16
)

// waker is the rate-limited queue of the groups that wait to be woken.
type waker struct {
	queue []*Links // oldest first; each at most once
	at    time.Duration
	// batch is how many groups were woken together last time, or 0 if that emptied the queue.
	batch int
}

// wake adds a group to the queue of groups to wake, unless it is queued already.
func (t *Table) wake(l *Links) {
	if !l.queued {
		l.queued = true
		t.waker.queue = append(t.waker.queue, l)
	}
}

func (t *Table) wakeIf(concerned func(*Links) bool) {
	for _, bucket := range &t.groups {
		for _, l := range bucket {
			if concerned(l) {
				t.wake(l)
			}
		}
	}
}

// wakeWatchers queues a wake-up for the groups that monitor peer p. Followers of p, which monitor no other peer, go
// first because they may need an election. Groups that have only lost a follower can still serve.
func (t *Table) wakeWatchers(p *peer) {
	t.wakeIf(func(l *Links) bool { return len(l.watches) == 1 && l.watch(p.id) != nil })
	t.wakeIf(func(l *Links) bool { return l.watch(p.id) != nil })
}

func (t *Table) wakeSome(lag time.Duration, out *Output) {
	w := &t.waker
	if len(w.queue) == 0 || t.now < w.at {
		return
	}
	w.at, w.batch = t.now+t.o.HeartbeatInterval/wakeSteps, t.nextBatch(lag)
	n := min(w.batch, len(w.queue))
	for _, l := range w.queue[:n] {
		l.queued = false
		if !l.closed {
			out.Wake = append(out.Wake, l.group)
		}
	}
	clear(w.queue[:n])
	w.queue = w.queue[n:]
	if len(w.queue) == 0 {
		w.batch = 0
	}
}

// nextBatch returns how many idle groups to wake now. lag is this process's queueing delay. Waking groups also loads
// the peers, so the batch exceeds wakeBatch only while every process's delay is below half a heartbeat interval.
func (t *Table) nextBatch(lag time.Duration) int {
	interval := t.o.HeartbeatInterval
	if lag >= interval {
		return max(int(wakeBatchLagging*interval/lag), 1)
	}
	for _, p := range t.peers {
		if p.link.Up {
			lag = max(lag, p.link.Lag)
		}
	}
	bearable := int(min(wakeBatch*(interval/2)/max(lag, 1), wakeBatchMost))
	return max(min(t.waker.batch+wakeBatch, bearable), wakeBatch)
}
