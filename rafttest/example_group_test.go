package rafttest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/jraft-go/jraft/rafttest"
)

// A group survives the crash of its leader, and then an hour of random faults. New needs a
// *testing.T, so put this into a test function.
func ExampleNew() {
	_ = func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			g := rafttest.New(t, 3, newTally)
			g.Apply([]byte("ann"))
			g.Crash(g.Leader())
			if votes := g.Apply([]byte("ann")); votes != 2 {
				t.Errorf("ann has %v votes, want 2", votes)
			}
			g.Chaos(1, time.Hour)
		})
	}
}
