package demo

import (
	"slices"
	"sync"
	"time"
)

// tally checks the increments as they are acknowledged, without storing all of them. Each client must send one
// increment at a time. The function check, in contrast, examines a complete history after the clients have stopped.
type tally struct {
	mu sync.Mutex
	// last[i] is the counter value that client i received for its latest increment.
	last []int64
	// next is the lowest counter value that has not been checked yet. Each lower value was either returned to a client,
	// or counted as a duplicate increment.
	next int64
	// told is the set of counter values that were returned to clients. Values below the field next are dropped.
	told map[int64]bool
	// recent holds the acknowledgements that are younger than recentTime, and the last one before them.
	recent []ack
	start  time.Time

	acked, lost, twice int64
}

const recentTime = 3 * time.Second

func newTally(clients int) *tally {
	return &tally{last: make([]int64, clients), next: 1, told: map[int64]bool{}, start: time.Now()}
}

// add notes an acknowledged increment.
func (t *tally) add(client int, a ack) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.acked++
	if a.total < t.next || t.told[a.total] {
		// Two increments returned the same counter value, so one of them was lost.
		t.lost++
	} else {
		t.told[a.total] = true
	}
	t.last[client] = a.total
	for earliest := slices.Min(t.last); ; t.next++ {
		if !t.told[t.next] && t.next >= earliest {
			// Stop checking here: a response with the counter value t.next may still be on its way to a client.
			break
		}
		if !t.told[t.next] {
			// No client received the counter value t.next, and all have received higher values. So some increment was
			// applied twice.
			t.twice++
		}
		delete(t.told, t.next)
	}
	t.recent = append(t.recent, a)
	first := slices.IndexFunc(t.recent, func(r ack) bool { return r.acked > a.acked-recentTime })
	// Drop old acknowledgements, but keep the last of them, so that the gap to the first recent one can be measured.
	t.recent = t.recent[max(0, first-1):]
}

// read checks a counter value, total, that was read from a member. acked is the number of increments that were
// acknowledged before the read. If total is lower, the difference counts as lost increments.
func (t *tally) read(total, acked int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lost = max(t.lost, acked-total)
}

func (t *tally) acknowledged() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.acked
}

// loadStatus is what the page shows about the increments.
type loadStatus struct {
	Acked     int64            `json:"acknowledged"`
	Lost      int64            `json:"lost"`
	Twice     int64            `json:"twice"`
	PerSecond int              `json:"per_second"`
	Median    float64          `json:"median_ms"`
	Slowest   float64          `json:"slowest_ms"`
	Pause     float64          `json:"pause_ms"` // the longest recent time without an acknowledgement
	Totals    map[string]int64 `json:"totals"`   // the counter as each member returned it
}

func (t *tally) status() loadStatus {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Since(t.start)
	s := loadStatus{Acked: t.acked, Lost: t.lost, Twice: t.twice, Totals: map[string]int64{}}
	var times []time.Duration // the latencies of the last second
	var pause time.Duration
	last := now
	for _, a := range slices.Backward(t.recent) {
		pause, last = max(pause, last-a.acked), a.acked
		if a.acked > now-time.Second {
			times = append(times, a.acked-a.sent)
		}
	}
	s.PerSecond, s.Pause = len(times), millis(pause)
	s.Median, s.Slowest = quantile(times, 0.5), max(quantile(times, 1), millis(now-t.lastAck(now)))
	return s
}

// lastAck returns the time of the latest acknowledged increment, or now if there is none.
func (t *tally) lastAck(now time.Duration) time.Duration {
	if len(t.recent) == 0 {
		return now
	}
	return t.recent[len(t.recent)-1].acked
}
