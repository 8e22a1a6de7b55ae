// Package bubble runs tests in virtual time without crashing the race detector.
//
// In Go 1.26 all timers of a [synctest] bubble fire in one context of the race detector. When two
// threads find their timers due at once, they corrupt it, and the test program ends with SIGSEGV or
// "ThreadSanitizer: CHECK failed". On one processor that can't happen. The detector finds races
// there as well, because it looks for missing synchronization, not for accesses that coincide.
package bubble

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
)

// Test is [synctest.Test]. Under the race detector, the process has one processor while it runs.
func Test(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		enter()
		defer leave()
	}
	synctest.Test(t, f)
}

var (
	mu         sync.Mutex
	running    int // bubbles
	processors int // before the first of them began
)

func enter() {
	mu.Lock()
	defer mu.Unlock()
	if running++; running == 1 {
		processors = runtime.GOMAXPROCS(1)
	}
}

func leave() {
	mu.Lock()
	defer mu.Unlock()
	if running--; running == 0 {
		runtime.GOMAXPROCS(processors)
	}
}
