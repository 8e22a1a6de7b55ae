package liveness

import (
	"time"
)

// A change in a peer's state concerns thousands of groups, and each group's turn may start an election. So groups are
// woken in batches, as fast as the processes keep up, and callers don't have to wait behind them.
const (
	wakeSteps = 10 // batches per heartbeat interval
	// wakeBatch is the size of the first batch, which by default wakes 6,400 groups per second. Each later batch may
	// grow by wakeBatch, up to wakeBatchMost. Growth is gradual because a batch's cost shows in the lag only several
	// steps later.
	wakeBatch     = 64
	wakeBatchMost = 10 * wakeBatch
	// wakeBatchLagging is the batch at a lag of one heartbeat interval. It falls as the lag rises.
	wakeBatchLagging = 16
)

// waker is the queue of the groups that are to be given a turn.
type waker struct {
	queue []*Links // oldest first; each at most once
	at    time.Duration
	// batch is the size of the last batch, or 0 if that batch emptied the queue.
	batch int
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
