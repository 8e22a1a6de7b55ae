package snapshotter

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// stallAfter is how long a save, a restore or an install may move no byte before the member warns. The member lets the
	// work go on, because a Saver may be building a checkpoint, and a Restore an index. See also [Snapshotter.SaveFails].
	stallAfter = 3 * time.Minute
	// uncountedStallAfter replaces stallAfter for work whose bytes the member can't see. Sound work may then get the warning too.
	uncountedStallAfter = 15 * time.Minute
	// stallCheckInterval is how often the progress of running work is sampled.
	stallCheckInterval = 10 * time.Second
)

// Watchdog reports the saves, restores and installs of one member that make no progress. It has a timer only while such work
// runs. Its methods may be called concurrently.
type Watchdog struct {
	life context.Context
	log  *slog.Logger

	// mu also guards the fields of each Watch.
	mu      sync.Mutex
	watches []*Watch
}

// NewWatchdog returns a Watchdog that logs until life ends.
func NewWatchdog(life context.Context, log *slog.Logger) *Watchdog {
	return &Watchdog{life: life, log: log}
}

// Watch follows one piece of work, until End is called.
type Watch struct {
	dog *Watchdog
	// work is the subject of the warning.
	work string
	// moved counts the bytes that the snapshotter has seen the work read or write.
	moved atomic.Int64
	// isStalled is set if the last periodic check has found no progress, and so has logged a warning.
	isStalled atomic.Bool

	// counter is nil, or a further count of the work's bytes. It must not block.
	counter func() int64
	// sampled is the sum of both counts at the last sample.
	sampled int64
	// quietSince is when the work was last seen to advance. It is in the future while the work waits for a rate limit.
	quietSince time.Time
	// isQueued is set while the work waits for one of the Host's slots.
	isQueued    bool
	isUncounted bool
	timer       *time.Timer
}

// Watch begins to follow work, such as "saving a snapshot". counter may be nil. It must not block, and must change while the
// work advances.
func (d *Watchdog) Watch(work string, counter func() int64) *Watch {
	w := &Watch{dog: d, work: work, counter: counter, quietSince: time.Now()}
	d.mu.Lock()
	defer d.mu.Unlock()
	w.sampled = w.count()
	w.timer = time.AfterFunc(stallCheckInterval, w.check)
	d.watches = append(d.watches, w)
	return w
}

// Stalls returns a sentence for each piece of work that makes no progress.
func (d *Watchdog) Stalls() (stalls []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, w := range d.watches {
		if stall := w.sample(); stall != "" {
			stalls = append(stalls, stall)
		}
	}
	return stalls
}

func (w *Watch) count() int64 {
	if w.counter == nil {
		return w.moved.Load()
	}
	return w.moved.Load() + w.counter()
}

// sample returns the warning, or "" if none is due. The caller holds the Watchdog's lock.
func (w *Watch) sample() string {
	now, count := time.Now(), w.count()
	if count != w.sampled || w.isQueued {
		w.sampled = count
		w.noteActivity(now)
	}
	switch quiet := now.Sub(w.quietSince).Truncate(time.Second); {
	case !w.isUncounted && quiet >= stallAfter:
		return fmt.Sprintf("%s has read or written no byte for %v", w.work, quiet)
	case quiet >= uncountedStallAfter:
		return fmt.Sprintf("%s has not ended for %v; the member can't count the bytes of this snapshot store", w.work, quiet)
	}
	return ""
}

// noteActivity requires the Watchdog's lock.
func (w *Watch) noteActivity(at time.Time) {
	if at.After(w.quietSince) {
		w.quietSince = at
	}
}

// check logs the beginning and the end of a stall. A logger may block, so check does not hold the lock meanwhile.
func (w *Watch) check() {
	d := w.dog
	d.mu.Lock()
	if !slices.Contains(d.watches, w) || d.life.Err() != nil {
		d.mu.Unlock()
		return
	}
	stall := w.sample()
	wasLogged := w.isStalled.Swap(stall != "")
	w.timer.Reset(stallCheckInterval)
	d.mu.Unlock()
	if stall != "" && !wasLogged {
		d.log.Warn("raft: " + stall)
	} else if stall == "" && wasLogged {
		d.log.Info("raft: " + w.work + " makes progress again")
	}
}

// End must be called when the work has ended, with or without success.
func (w *Watch) End() {
	d := w.dog
	d.mu.Lock()
	w.timer.Stop()
	d.watches = slices.DeleteFunc(d.watches, func(other *Watch) bool { return other == w })
	wasLogged := w.isStalled.Load()
	d.mu.Unlock()
	if wasLogged {
		d.log.Info("raft: " + w.work + " has ended")
	}
}

// SetUncounted says whether the work now moves its bytes where the member can't see them. A change counts as progress.
func (w *Watch) SetUncounted(isUncounted bool) {
	w.dog.mu.Lock()
	defer w.dog.mu.Unlock()
	if w.isUncounted != isUncounted {
		w.isUncounted = isUncounted
		w.noteActivity(time.Now())
	}
}

// excuse records that a rate limit makes the work wait, from now on for d.
func (w *Watch) excuse(d time.Duration) {
	w.dog.mu.Lock()
	defer w.dog.mu.Unlock()
	w.noteActivity(time.Now().Add(d))
}

// setQueued says whether the work waits for one of the Host's slots. It does nothing if w is nil.
func (w *Watch) setQueued(isQueued bool) {
	if w == nil {
		return
	}
	w.dog.mu.Lock()
	defer w.dog.mu.Unlock()
	w.isQueued = isQueued
	w.noteActivity(time.Now())
}
