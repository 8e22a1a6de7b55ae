// Package bubble runs tests in virtual time without crashing the race detector.
//
// In Go 1.26, the detector can crash with SIGSEGV or "ThreadSanitizer: CHECK failed" when two threads fire timers of
// one [synctest] bubble at once. This package avoids that by setting GOMAXPROCS to 1. Races are still found, because
// the detector looks for missing synchronization, not for simultaneous accesses.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Parallel calls t.Parallel, except under the race detector. There [Test] sets GOMAXPROCS to 1, which would starve
// parallel tests.
func Parallel(t *testing.T) {
	if !raceDetector {
		t.Parallel()
	}
}

// bubbleMu serializes calls of [Test] under the race detector, because they change GOMAXPROCS.
var bubbleMu sync.Mutex

// Test calls [synctest.Test]. Under the race detector, it runs one test at a time, with GOMAXPROCS set to 1.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		bubbleMu.Lock()
		defer bubbleMu.Unlock()
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	synctest.Test(t, f)
}

// Run runs f as a parallel subtest in its own [synctest] bubble.
func Run(t *testing.T, name string, f func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		Parallel(t)
		Test(t, f)
	})
}

// started is the real time at which the program started.
var started = time.Now()

// Inside reports whether the caller runs under [synctest], whose fake clock starts in the year 2000.
func Inside() bool { return time.Now().Year() < started.Year() }
