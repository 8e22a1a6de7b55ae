package snapshotter

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// The rates are in bytes per second. At less than minRate, a snapshot of a large state would hold its point-in-time
	// view for hours.
	firstRate = 64 << 20
	minRate   = 32 << 20
	// minTransferRate lets a member of a busy group catch up at about a GiB per minute.
	minTransferRate = 16 << 20

	paceWindow = 100 * time.Millisecond // the rate changes at most once per window
	// quietAfter is the time without a write after which the log counts as idle, so that snapshots need no rate limit.
	quietAfter = time.Second
	// paceSlack compensates for timers that fire late.
	paceSlack = 2 * time.Millisecond
)

// pacer finds the rate at which snapshots can be saved, sent or received without delaying writes. It compares the
// slowest write of each time window with a baseline that is measured while no snapshot is in progress. The rate drops
// quickly if that latency has doubled, and otherwise rises slowly. The rate carries over to the next snapshot.
type pacer struct {
	// floor is the lowest rate.
	floor float64
	// gain multiplies the rate after a window in which snapshots had to wait, and writes were fast.
	gain float64

	mu   sync.Mutex
	rate float64
	// next is the earliest time at which a save may continue at the current rate.
	next time.Time
	// observedAt is when the last write was completed.
	observedAt time.Time
	// usual is the baseline, a moving average of the slowest writes. It is 0 until it has been measured.
	usual  time.Duration
	window window
}

func newSavePacer() *pacer { return &pacer{rate: firstRate, floor: minRate, gain: 1.02} }

// newTransferPacer returns a pacer that speeds up sooner than that of saves, because a group lacks a member until the
// transfer has ended.
func newTransferPacer() *pacer { return &pacer{rate: firstRate, floor: minTransferRate, gain: 1.1} }

// window holds the pacer's measurements for the current time window.
type window struct {
	end     time.Time
	slowest time.Duration
	used    bool // snapshots were saved or transferred
	paused  bool // the rate limit has delayed a snapshot
}

// observe records the latency of a write.
func (p *pacer) observe(now time.Time, took time.Duration) {
	if took <= 0 {
		// Syncs take no time on a virtual clock. Don't limit the rate then, because a Save that sleeps while holding a
		// lock would stop the virtual clock.
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	w := &p.window
	p.observedAt, w.slowest = now, max(w.slowest, took)
	switch {
	case now.Before(w.end):
		return
	case !w.used && p.usual == 0:
		p.usual = w.slowest
	case !w.used: // cap the sample, so that one stall does not inflate the baseline
		p.usual += (min(w.slowest, 2*p.usual) - p.usual) / 8
	case w.slowest > 2*p.usual:
		p.rate = max(p.rate*0.75, p.floor)
	case w.paused:
		p.rate *= p.gain
	}
	*w = window{end: now.Add(paceWindow)}
}

// pause records that a snapshot has written bytes, and returns how long it must wait before it writes more. An urgent
// snapshot does not wait, and its bytes don't delay other snapshots.
func (p *pacer) pause(now time.Time, bytes int, urgent bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.window.used = true
	if urgent || now.Sub(p.observedAt) >= quietAfter {
		return 0
	}
	cost := time.Duration(float64(bytes) / p.rate * float64(time.Second))
	wait := max(p.next.Sub(now), -paceSlack) + cost
	p.next = now.Add(wait)
	p.window.paused = p.window.paused || wait > 0
	return max(wait, 0)
}

// limit returns the current rate for transfers. There is no limit while nothing is being written.
func (p *pacer) limit(now time.Time) rate.Limit {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.observedAt) >= quietAfter {
		return rate.Inf
	}
	return rate.Limit(p.rate)
}

// transferred records that a chunk was sent or received, and whether the pacer's rate has delayed it.
func (p *pacer) transferred(paused bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.window.used, p.window.paused = true, p.window.paused || paused
}
