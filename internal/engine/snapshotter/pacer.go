package snapshotter

import (
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	// firstRate is the initial rate limit for snapshots, and minRate is the lowest limit for saving them, in bytes per
	// second. At a lower rate, saving a large state would keep an old version of that state pinned for hours.
	firstRate = 64 << 20
	minRate   = 32 << 20
	// minTransferRate is the lowest adaptive rate for snapshot transfers, in bytes per second. Even in a busy group, a
	// member can receive about a GiB per minute.
	minTransferRate = 16 << 20

	paceWindow = 100 * time.Millisecond // the rate changes at most once per window
	// quietAfter is the time without a write after which the log counts as idle, so that snapshots need no rate limit.
	quietAfter = time.Second
	// paceSlack is the tolerance for timers that fire late. If a rate-limited snapshot oversleeps, its next pause is
	// shortened by up to this much.
	paceSlack = 2 * time.Millisecond
)

// pacer finds the rate at which snapshots can be saved, sent or received without delaying writes. It compares the
// slowest write of each time window with a baseline that is measured while no snapshot is in progress. The rate drops
// quickly if that latency has doubled, and otherwise rises slowly. The rate carries over to the next snapshot.
type pacer struct {
	// floor is the lowest rate.
	floor float64
	// gain is the factor by which the rate limit rises after a period in which it delayed snapshots although log writes
	// were fast.
	gain float64

	mu   sync.Mutex
	rate float64
	// next is the earliest time at which a save may continue at the current rate.
	next time.Time
	// observedAt is when the last write was completed.
	observedAt time.Time
	// usual is the baseline write latency while no snapshot is in progress: a moving average of the slowest write in
	// each time window. It is 0 until it has been measured.
	usual  time.Duration
	window window
}

func newSavePacer() *pacer { return &pacer{rate: firstRate, floor: minRate, gain: 1.02} }

// newTransferPacer returns the adaptive rate limit for sending or receiving snapshots. Its rate rises faster than the
// rate for saving snapshots, because the group is short of a member until the transfer ends.
func newTransferPacer() *pacer { return &pacer{rate: firstRate, floor: minTransferRate, gain: 1.1} }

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
		// A write takes no time only under a test's fake clock. Ignore the sample, so that snapshots stay unthrottled.
		// A throttled Save could sleep while holding a lock, which would keep the fake clock from advancing.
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
	// No snapshot was in progress, so update the average of the normal write latency. Cap the sample, so that one stall
	// does not inflate the average.
	case !w.used:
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

// limit returns the current rate limit for snapshot transfers. There is no limit while the log is idle.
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
