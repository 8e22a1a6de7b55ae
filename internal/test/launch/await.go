package launch

import (
	"testing"
	"time"
)

// Patience is the timeout of every wait. It is generous, because only a failing test should ever reach it.
const Patience = 90 * time.Second

// Await calls try until it returns nil. It fails the test after [Patience], or as soon as the test has failed for
// another reason.
func Await(t testing.TB, what string, try func() error) {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(Patience); ; <-tick.C {
		err := try()
		if err == nil {
			return
		}
		if t.Failed() || time.Now().After(deadline) {
			t.Fatalf("gave up waiting until %s: %v", what, err)
		}
	}
}
