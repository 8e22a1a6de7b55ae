package workload

import (
	"sync"
	"time"
)

// timeline collects latencies for each tenth of a second in which writes were completed.
type timeline struct {
	mu    sync.Mutex
	begin time.Time
	// last is the index of the timeline's final interval. Writes that complete later are counted in that interval too.
	last int
	// at is the index of the interval for which latencies are currently being collected.
	at    int
	now   Histogram
	slots []Slot
}

// Slot has the latencies, in microseconds, of the writes that completed in one slotTime.
type Slot struct {
	Seconds float64 `json:"s"`
	P50     float64 `json:"p50_us"`
	Max     float64 `json:"max_us"`
}

const slotTime = 100 * time.Millisecond

// limit sets the duration of the timeline. Call it before recording any latency.
func (t *timeline) limit(d time.Duration) {
	if t != nil {
		t.last = max(int(d/slotTime)-1, 0)
	}
}

func (t *timeline) note(took time.Duration) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.begin.IsZero() {
		t.begin = time.Now()
	}
	if at := min(int(time.Since(t.begin)/slotTime), t.last); at != t.at {
		t.endSlot()
		t.at = at
	}
	t.now.Record(took)
}

func (t *timeline) endSlot() {
	if t.now.total > 0 {
		t.slots = append(t.slots, Slot{Seconds: float64(t.at) * slotTime.Seconds(),
			P50: Micros(t.now.Percentile(50)), Max: Micros(t.now.Percentile(100))})
	}
	t.now = Histogram{}
}

// close returns what was collected.
func (t *timeline) close() []Slot {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endSlot()
	return t.slots
}
