package liveness

import (
	"time"
)

// News about a peer concerns thousands of groups, and a turn may start an election. So they are
// woken in batches, as fast as the processes get the work done, and callers don't wait behind it.
const (
	wakeSteps = 10 // batches in a heartbeat interval
	// wakeBatch is the first batch, by default 6,400 groups a second. Each further one may be larger
	// by as much, up to wakeBatchMost: the lag shows only some steps later what a batch has cost.
	wakeBatch     = 64
	wakeBatchMost = 10 * wakeBatch
	// wakeBatchLagging is the batch at a lag of one heartbeat interval. It falls as the lag rises.
	wakeBatchLagging = 16
)

// waker is the queue of the groups that are to be given a turn.
type waker struct {
	queue []*Links // oldest first; each at most once
	at    time.Duration
	batch int // the last one; 0: the queue was empty after it
}

// wake queues a group for a turn.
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

// wakeWatchers queues the groups that watch a peer. Those that watch no other peer go first: they
// follow it, and may need another leader. A leader that has lost a follower still serves.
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

// nextBatch returns how many groups to wake now. More than wakeBatch are woken only while the peers
// keep up as well, because they have to answer: no process may lag by half a heartbeat interval.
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
