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
	// last has, for each client, the total in its latest acknowledgement.
	last []int64
	// next is the lowest total that is not accounted for. Every lower total was acknowledged, or is counted in the
	// field twice.
	next int64
	// told has the acknowledged totals from next on.
	told map[int64]bool
	// recent has the acknowledgements of the last recentTime, and one earlier acknowledgement.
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
		t.lost++ // two increments led to the same total
	} else {
		t.told[a.total] = true
	}
	t.last[client] = a.total
	for earliest := slices.Min(t.last); ; t.next++ {
		if !t.told[t.next] && t.next >= earliest {
			break // the acknowledgement with this total may still arrive
		}
		if !t.told[t.next] {
			t.twice++ // no client can get this total any more, so an extra increment was applied
		}
		delete(t.told, t.next)
	}
	t.recent = append(t.recent, a)
	first := slices.IndexFunc(t.recent, func(r ack) bool { return r.acked > a.acked-recentTime })
	// Keep one acknowledgement that is older than recentTime, so that the pause which follows it can be measured.
	t.recent = t.recent[max(0, first-1):]
}

// read notes the counter that a member has returned. acked is how many increments were acknowledged
// before the read.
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

// lastAck returns when the newest acknowledgement came.
func (t *tally) lastAck(now time.Duration) time.Duration {
	if len(t.recent) == 0 {
		return now
	}
	return t.recent[len(t.recent)-1].acked
}
