package admission

import (
	"sync/atomic"
	"time"
)

const (
	// A member reports an overload for refusalMemory after it has refused a command. A leader also does so while commands take
	// overloadedShare of its time, because other members may be refusing some.
	refusalMemory   = 15 * time.Second
	overloadedShare = 0.8
	// culpritShare is the least share of the time for which a command is blamed.
	culpritShare = 0.1
)

// Warning decides whether a member reports an overload. Its methods may be called concurrently.
type Warning struct {
	refusesUntil atomic.Int64
}

// NoteRefusal records that a call was refused because of an overload.
func (w *Warning) NoteRefusal(now time.Duration) { w.refusesUntil.Store(int64(now + refusalMemory)) }

// Check reports whether the member warns, and whether it has lately refused a call. Commands take busyShare of its time.
func (w *Warning) Check(now time.Duration, leads bool, busyShare float64) (warns, refuses bool) {
	refuses = int64(now) < w.refusesUntil.Load()
	return refuses || (leads && busyShare >= overloadedShare), refuses
}

// IsCulprit reports whether warnings and refusals name a command that takes this share of the state machine's time.
func IsCulprit(share float64) bool { return share >= culpritShare }
