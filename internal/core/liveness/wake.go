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
	// wakeBatch is how many idle groups are woken at once at first, which by default amounts to 6,400 groups per
	// second. Each further batch may be larger by this number, up to wakeBatchMost. The size grows slowly because an
	// overload shows only several batches later.
	wakeBatch     = 64
	wakeBatchMost = 10 * wakeBatch
	// wakeBatchLagging is the most groups that are woken at once while this process is overloaded, that is, while work
	// is queued for a heartbeat interval or longer. The number falls as the delay grows.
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

// wakeWatchers queues the groups that watch peer p. Groups that watch only p go first, because p is their leader, and
// they may need to elect another. Groups that have only lost a follower can still serve.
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
		if l.queued = false; !l.closed {
			out.Wake = append(out.Wake, l.group)
		}
	}
	clear(w.queue[:n])
	if w.queue = w.queue[n:]; len(w.queue) == 0 {
		w.batch = 0
	}
}

// nextBatch returns how many idle groups to wake now, given this process's queueing delay, lag. Woken groups also put
// load on their peers. So the number grows beyond wakeBatch only while the delay in every process is below half a
// heartbeat interval.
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
