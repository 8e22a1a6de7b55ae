package rafttest

import (
	"runtime/metrics"
	"time"
)

// delayedReplay finds state machines that read the clock only for distant deadlines, such as an expiry after a month.
// It applies the log twice, decades apart. The time must not jump during the test, and with running members a virtual
// year would take hours. So the check is prepared during the test, and runs after all members have stopped.
type delayedReplay struct {
	*checker
	// soon and late are empty state machines. soon applies the log first, and late applies it after decades of virtual
	// time.
	soon, late *replayRun
}

// prepareDelayedReplay is called after the checker has found no mistake. The caller must call finish or close on the
// result, which is nil if there is nothing to replay.
func (c *checker) prepareDelayedReplay() *delayedReplay {
	if c.backup || c.numApplied == 0 {
		return nil
	}
	// Create the state machines now, because the resources that they need may be gone after the test.
	own := newChecker(c.settings, c.log)
	own.numApplied, own.reference = c.numApplied, c.reference
	return &delayedReplay{own, own.begin(), own.begin()}
}

func (l *delayedReplay) close() {
	if l != nil {
		l.checker.close()
	}
}

// finish runs the check, and returns the mistake or "". It skips the check if another goroutine is still in the
// bubble, because that goroutine might keep running through the decades.
func (l *delayedReplay) finish() string {
	defer l.close()
	if l == nil {
		return ""
	}
	differ := func(want, t *replayRun) string {
		return l.guard(func() string {
			l.apply(t, 0, len(l.log), 1)
			t.state = l.stateOf(t.machine)
			return l.differ(want, t, 0)
		})
	}
	// Replay the log once before advancing the virtual clock. If the results already differ, the test has closed or
	// changed something that the state machines use, so skip the check.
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

// passDecades advances the virtual time by about 70 years. It returns early if timers keep starting goroutines, as a
// time.AfterFunc that resets itself does.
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
