// Package bubble runs tests in virtual time without crashing the race detector.
//
// In Go 1.26 all timers of a [synctest] bubble fire in one context of the race detector. When two threads find their
// timers due at once, they corrupt that context, and the test program ends with SIGSEGV or "ThreadSanitizer: CHECK
// failed". On one processor that can't happen. The detector finds races there as well, because it looks for missing
// synchronization, not for accesses that coincide.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Parallel is t.Parallel for a test that calls [Test]. Under the race detector it does nothing, because Test then sets
// GOMAXPROCS to 1, which would starve other tests that run in parallel.
func Parallel(t *testing.T) {
	if !raceDetector {
		t.Parallel()
	}
}

// bubbleMu is held, under the race detector, by the bubble that has set GOMAXPROCS to 1.
var bubbleMu sync.Mutex

// Test is [synctest.Test]. Under the race detector, bubbles run one after the other, and the
// process has one processor meanwhile.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		bubbleMu.Lock()
		defer bubbleMu.Unlock()
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	synctest.Test(t, f)
}

// Run runs f as a subtest in a bubble of its own, in parallel with its siblings.
func Run(t *testing.T, name string, f func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		Parallel(t)
		Test(t, f)
	})
}

// started is the real time at which the program started.
var started = time.Now()

// Inside reports whether the caller runs in a bubble, whose clock starts in the year 2000.
func Inside() bool { return time.Now().Year() < started.Year() }
