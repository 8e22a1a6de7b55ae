package snapshotter

import (
	"sync"
	"time"
)

const (
	// The rates are in bytes per second. At less than minRate, a snapshot of a large state would hold its point-in-time
	// view for hours.
	firstRate = 64 << 20
	minRate   = 32 << 20

	paceWindow = 100 * time.Millisecond // the rate changes at most once per window
	// quietAfter is the time without a sync after which the log counts as idle, so that snapshots need no rate limit.
	quietAfter = time.Second
	// paceSlack compensates for timers that fire late.
	paceSlack = 2 * time.Millisecond
)

// pacer finds the rate at which snapshots can use the disk without delaying the log. It compares the slowest log sync
// of each time window with a baseline that is measured while no snapshot is written. The rate drops quickly if that
// latency has doubled, and otherwise rises slowly. The rate carries over to the next snapshot.
type pacer struct {
	mu       sync.Mutex
	rate     float64
	next     time.Time // the earliest time for the next write at the current rate
	syncedAt time.Time
	usual    time.Duration // the baseline: a moving average of the slowest syncs, or 0 if not known yet
	window   window
}

// window holds the pacer's measurements for the current time window.
type window struct {
	end     time.Time
	slowest time.Duration
	used    bool // snapshots have used the disk
	paused  bool // the rate limit has delayed a snapshot
}

// synced records the duration of a write to the log.
func (p *pacer) synced(now time.Time, took time.Duration) {
	if took <= 0 {
		// Syncs take no time on a virtual clock. Don't limit the rate then, because a Save that sleeps while holding a
		// lock would stop the virtual clock.
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	w := &p.window
	p.syncedAt, w.slowest = now, max(w.slowest, took)
	switch {
	case now.Before(w.end):
		return
	case !w.used && p.usual == 0:
		p.usual = w.slowest
	case !w.used: // cap the sample, so that one stall does not inflate the baseline
		p.usual += (min(w.slowest, 2*p.usual) - p.usual) / 8
	case w.slowest > 2*p.usual:
		p.rate = max(p.rate*0.75, minRate)
	case w.paused:
		p.rate *= 1.02
	}
	*w = window{end: now.Add(paceWindow)}
}

// pause records that a snapshot has written bytes, and returns how long it must wait before it writes more. An urgent
// snapshot does not wait, and its bytes don't delay other snapshots.
func (p *pacer) pause(now time.Time, bytes int, urgent bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.window.used = true
	if urgent || now.Sub(p.syncedAt) >= quietAfter {
		return 0
	}
	cost := time.Duration(float64(bytes) / p.rate * float64(time.Second))
	wait := max(p.next.Sub(now), -paceSlack) + cost
	p.next = now.Add(wait)
	p.window.paused = p.window.paused || wait > 0
	return max(wait, 0)
}
