// Package bubble has helpers for tests that run in the virtual time of [synctest].
package bubble

import (
	"testing"
	"testing/synctest"
	"time"
)

// Run runs f as a parallel subtest in its own [synctest] bubble.
func Run(t *testing.T, name string, f func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, f)
	})
}

// started is the real time at which the program started.
var started = time.Now()

// Inside reports whether the caller runs under [synctest], whose fake clock starts in the year 2000.
func Inside() bool { return time.Now().Year() < started.Year() }
