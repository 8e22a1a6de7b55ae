package replica

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/headroom"
)

const (
	// memoryCheckInterval is the minimum time between two readings of the process's memory.
	memoryCheckInterval = 2 * time.Second
	// memoryLogPause is the minimum time between two logged warnings about memory.
	memoryLogPause = 10 * time.Minute
)

// memoryWatch warns before the states of a Host's members outgrow the process's memory. It needs no timer, because a
// state grows only while its member loads a snapshot or applies entries, and the member then calls check.
type memoryWatch struct {
	// nextCheckAt and nextLogAt are on the Host's clock.
	nextCheckAt, nextLogAt atomic.Int64
	// warning is the result of the last check. It is nil or empty if the memory suffices.
	warning atomic.Pointer[string]
}

// check returns the current warning, or "". It reads files of the kernel, so the event loop must not call it.
func (w *memoryWatch) check(now time.Duration, log *slog.Logger) string {
	if claimTurn(&w.nextCheckAt, now, memoryCheckInterval) {
		text := headroom.Read().Warning()
		w.warning.Store(&text)
		if text != "" && claimTurn(&w.nextLogAt, now, memoryLogPause) {
			log.Warn("raft: " + text)
		}
	}
	if text := w.warning.Load(); text != nil {
		return *text
	}
	return ""
}

// claimTurn reports whether the time in next has come, and if so postpones it. Of concurrent callers, only one wins.
func claimTurn(next *atomic.Int64, now, pause time.Duration) bool {
	due := next.Load()
	return int64(now) >= due && next.CompareAndSwap(due, int64(now+pause))
}

// checkMemory returns a warning if this member keeps its state in memory, and the memory is running low.
func (r *Replica) checkMemory() string {
	if r.opts.Witness || r.durable() {
		return ""
	}
	return r.host.memoryWatch.check(r.now(), r.log)
}
