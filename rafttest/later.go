package rafttest

import (
	"runtime/metrics"
	"time"
)

// later finds a clock that is only read for something far away, such as an expiry after a month.
// The test's own time must not jump, and running members would make a year take hours. So this
// check is prepared while the test runs, and ends when nothing else does.
type later struct {
	*checker
	soon, late *trial // they have applied nothing yet
}

// prepareLater follows a search that has found nothing. The result must be finished or closed.
func (c *checker) prepareLater() *later {
	if c.backup || c.past == 0 {
		return nil
	}
	// The state machines are made now, because what they need may be gone after the test.
	own := newChecker(c.settings, c.log)
	own.past, own.reference = c.past, c.reference
	return &later{own, own.begin(), own.begin()}
}

func (l *later) close() {
	if l != nil {
		l.checker.close()
	}
}

// finish returns the mistake, or "". It lets decades pass, unless a goroutine is left that would
// work through them.
func (l *later) finish() string {
	defer l.close()
	if l == nil {
		return ""
	}
	differ := func(want, t *trial) string {
		return l.guard(func() string {
			l.apply(t, 0, len(l.log), 1)
			t.state = l.stateOf(t.machine)
			return l.differ(want, t, 0)
		})
	}
	// A difference at once means that the test has closed or changed something.
	if differ(l.reference, l.soon) != "" || leftBehind() != "" {
		return ""
	}
	passDecades()
	if d := differ(l.soon, l.late); d != "" {
		return "the same log gives different results when it is replayed much later, as after a " +
			"restart: " + d + "\nThe state must not depend on the clock: use the entry's Time instead of " +
			"time.Now, time.Since and time.Until"
	}
	return ""
}

// passDecades advances the virtual time by about 70 years. It ends earlier if timers keep starting
// goroutines, as one does that resets itself.
func passDecades() {
	started := func() uint64 {
		sample := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
		metrics.Read(sample)
		return sample[0].Value.Uint64()
	}
	const steps, busy = 31, 10_000
	for step, before := 0, started(); step < steps && started()-before < busy; step++ {
		<-time.After(time.Second << step)
	}
}
