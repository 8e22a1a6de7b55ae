package snapshotter

import (
	"sync"
	"time"
)

const (
	// The rates are bytes per second. With less than minRate a large state would be pinned for hours.
	firstRate = 64 << 20
	minRate   = 32 << 20

	paceWindow = 100 * time.Millisecond // in which the rate changes once
	// quietAfter is the time without a sync after which there are no writes to disturb.
	quietAfter = time.Second
	// paceSlack makes up for timers that fire late.
	paceSlack = 2 * time.Millisecond
)

// pacer finds the rate at which snapshots can use the disk without delaying the log. It compares
// the slowest sync of each window with what is usual while no snapshot is written. The rate falls
// fast if that has doubled, and otherwise rises slowly. It carries over to the next snapshot.
type pacer struct {
	mu       sync.Mutex
	rate     float64
	next     time.Time // until when the bytes so far take at that rate
	syncedAt time.Time
	usual    time.Duration // moving average of the slowest syncs; 0: not known yet
	window   window
}

// window is what a pacer has seen since the last change of its rate.
type window struct {
	end     time.Time
	slowest time.Duration
	used    bool // snapshots have used the disk
	paused  bool // the rate has held them back
}

// synced records a write to the log.
func (p *pacer) synced(now time.Time, took time.Duration) {
	if took <= 0 {
		return // virtual time, where a Save that pauses with a lock held would stop the clock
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
	case !w.used: // one stall must not excuse those that follow
		p.usual += (min(w.slowest, 2*p.usual) - p.usual) / 8
	case w.slowest > 2*p.usual:
		p.rate = max(p.rate*0.75, minRate)
	case w.paused:
		p.rate *= 1.02
	}
	*w = window{end: now.Add(paceWindow)}
}

// pause records bytes that a snapshot has sent to the disk, and returns how long it waits before it
// sends more. One that is pressed for time does not wait, and leaves no debt to the others.
func (p *pacer) pause(now time.Time, bytes int, pressed bool) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.window.used = true
	if pressed || now.Sub(p.syncedAt) >= quietAfter {
		return 0
	}
	cost := time.Duration(float64(bytes) / p.rate * float64(time.Second))
	wait := max(p.next.Sub(now), -paceSlack) + cost
	p.next = now.Add(wait)
	p.window.paused = p.window.paused || wait > 0
	return max(wait, 0)
}
