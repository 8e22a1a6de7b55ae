package snapshotter

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// Snapshots start at a limit of firstRate bytes per second. Saving is never throttled below minRate, or a large
	// snapshot would keep an old copy of the state alive for hours.
	firstRate = 64 << 20
	minRate   = 32 << 20
	// minTransferRate is the lowest adaptive rate for snapshot transfers, in bytes per second. Even in a busy group, a
	// member can receive about a GiB per minute.
	minTransferRate = 16 << 20

	paceWindow = 100 * time.Millisecond // the rate changes at most once per window
	// quietAfter is the time without a write after which the log counts as idle, so that snapshots need no rate limit.
	quietAfter = time.Second
	// paceSlack is how much lost time a throttled snapshot may make up after a timer fires late.
	paceSlack = 2 * time.Millisecond
)

// pacer is an adaptive rate limit that keeps snapshot I/O from slowing down log writes. The rate drops quickly when
// peak write latency is much higher than without snapshots, and otherwise rises slowly. The rate carries over to the
// next snapshot.
type pacer struct {
	// floor is the lowest rate.
	floor float64
	// gain is the factor by which the rate limit is raised when log writes stay fast during a throttled snapshot.
	gain float64
	// tolerance is the factor by which the peak write latency may exceed pacer.usual before the rate is lowered.
	tolerance float64

	mu   sync.Mutex
	rate float64
	// next is the earliest time at which a save may continue at the current rate.
	next time.Time
	// observedAt is when the last write was completed.
	observedAt time.Time
	// usual is a moving average of the peak write latency while no snapshot is in progress, or 0 if not measured yet.
	usual  time.Duration
	window window
	// lull is nil if the rate limit always lasts until quietAfter has passed.
	lull *lull
}

func newSavePacer() *pacer { return &pacer{rate: firstRate, floor: minRate, gain: 1.02, tolerance: 2} }

// newTransferPacer returns the adaptive rate limit for sending or receiving snapshots. It ramps up quickly, because the
// group is short of a member until the transfer ends.
//
// Even a transfer at the lowest rate about doubles the peak latency of a window, so a tolerance of 2 would keep the rate
// near its floor. A tolerance of 3 about doubles the p99 of writes, and a higher tolerance raises it further.
func newTransferPacer() *pacer {
	return &pacer{rate: firstRate, floor: minTransferRate, gain: 1.1, tolerance: 3}
}

// window holds the pacer's measurements for the current time window.
type window struct {
	end     time.Time
	slowest time.Duration
	// used is true if snapshot data was saved or transferred during this time window.
	used   bool
	paused bool // the rate limit has delayed a snapshot
}

// observe records the latency of a write.
func (p *pacer) observe(now time.Time, took time.Duration) {
	if took <= 0 {
		// Zero latency means that a test uses a fake clock. Ignore the sample to keep throttling off: a snapshot that
		// sleeps while holding a lock could deadlock that clock.
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lull != nil {
		p.lull.record(now.Sub(p.observedAt))
	}
	w := &p.window
	p.observedAt, w.slowest = now, max(w.slowest, took)
	switch {
	case now.Before(w.end):
		return
	// A snapshot may begin before the first write, as on a new leader. Every window then counts as slow until the rate
	// is at its floor, where the latency is the best available estimate of the normal one.
	case p.usual == 0 && (!w.used || p.rate == p.floor):
		p.usual = w.slowest
	// No snapshot was in progress, so update the average of the normal write latency. Cap the sample, so that one stall
	// does not inflate the average.
	case !w.used:
		p.usual += (min(w.slowest, 2*p.usual) - p.usual) / 8
	case float64(w.slowest) > p.tolerance*float64(p.usual):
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
	if urgent || p.isQuiet(now) {
		return 0
	}
	cost := time.Duration(float64(bytes) / p.rate * float64(time.Second))
	wait := max(p.next.Sub(now), -paceSlack) + cost
	p.next = now.Add(wait)
	p.window.paused = p.window.paused || wait > 0
	return max(wait, 0)
}

// limit returns the current rate limit for snapshot transfers. There is no limit while the log is idle.
func (p *pacer) limit(now time.Time) rate.Limit {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isQuiet(now) {
		return rate.Inf
	}
	return rate.Limit(p.rate)
}

// isQuiet reports whether the writes seem to have ended. The caller holds p.mu.
func (p *pacer) isQuiet(now time.Time) bool {
	sinceLastWrite := now.Sub(p.observedAt)
	return sinceLastWrite >= quietAfter || (p.lull != nil && p.lull.hasBegun(sinceLastWrite))
}

// idle reports whether the last write is so long ago that snapshots need not spare the log.
func (p *pacer) idle(now time.Time) bool { return p.limit(now) == rate.Inf }

// transferred records that a snapshot chunk was sent or received, and whether it was throttled.
func (p *pacer) transferred(paused bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.window.used, p.window.paused = true, p.window.paused || paused
}
