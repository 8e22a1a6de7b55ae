package sim

import (
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
)

// timeline holds the virtual clock and the event queue that all groups of a simulation share.
type timeline struct {
	now   time.Duration
	queue eventQueue
	trace record.Trace
	// histories holds the checkers' history of each group. Cluster.step sets their Now field as virtual time advances.
	histories []*checkers.History
}

// event is something that happens at a virtual time.
type event struct {
	at time.Duration
	// seq orders simultaneous events deterministically.
	seq uint64
	run func()
}

// eventQueue holds the events to come: a heap with the earliest first.
type eventQueue struct {
	heap []event
	seq  uint64
}

func (q *eventQueue) less(i, j int) bool {
	a, b := &q.heap[i], &q.heap[j]
	return a.at < b.at || (a.at == b.at && a.seq < b.seq)
}

func (q *eventQueue) push(at time.Duration, run func()) {
	q.seq++
	q.heap = append(q.heap, event{at, q.seq, run})
	for i := len(q.heap) - 1; i > 0; {
		up := (i - 1) / 2
		if !q.less(i, up) {
			break
		}
		q.heap[i], q.heap[up] = q.heap[up], q.heap[i]
		i = up
	}
}

// pop removes and returns the earliest event, or returns false if there is none up to the deadline.
func (q *eventQueue) pop(deadline time.Duration) (event, bool) {
	if len(q.heap) == 0 || q.heap[0].at > deadline {
		return event{}, false
	}
	first, last := q.heap[0], len(q.heap)-1
	q.heap[0] = q.heap[last]
	q.heap[last] = event{}
	q.heap = q.heap[:last]
	for i := 0; ; {
		least := i
		for _, kid := range [2]int{2*i + 1, 2*i + 2} {
			if kid < last && q.less(kid, least) {
				least = kid
			}
		}
		if least == i {
			return first, true
		}
		q.heap[i], q.heap[least] = q.heap[least], q.heap[i]
		i = least
	}
}
