package rafttest

import (
	"runtime/metrics"
	"time"
)

// delayedReplay detects state machines that read the clock, for example to expire data after a month. It replays the
// log twice, decades of virtual time apart, and compares the results.
//
// It runs after the test, which a jump in time would disturb. Running members would also make the jump take hours.
type delayedReplay struct {
	*checker
	// These two state machines replay the same log: the first at once, and the second after decades of virtual time.
	soon, late *replayRun
}

// prepareDelayedReplay sets up a final check, which replays the log after decades of virtual time. Call it once all
// other checks have passed. It returns nil if there is nothing to replay. Otherwise the caller must call the result's
// finish or close method.
func (c *checker) prepareDelayedReplay() *delayedReplay {
	if c.backup || c.obsolete || c.numApplied == 0 {
		return nil
	}
	// Create the state machines for the replay now, before the test releases resources that their constructor may need.
	own := newChecker(c.settings, c.log)
	own.numApplied, own.reference = c.numApplied, c.reference
	return &delayedReplay{own, own.begin(), own.begin()}
}

func (l *delayedReplay) close() {
	if l != nil {
		l.checker.close()
	}
}

// finish replays the log before and after advancing the virtual clock by decades. It returns a failure message if the
// results differ, or else "". It skips the check if the test leaked goroutines, which could make advancing the clock
// very slow. With NewDurable, it also checks the databases of killed processes.
func (l *delayedReplay) finish() string {
	defer l.close()
	if l == nil {
		return ""
	}
	differ := func(want, t *replayRun) string {
		return l.guard(func() string { return l.differ(want, l.trace(t), 0) })
	}
	// Replay once before advancing the clock. If the results are already wrong, skip the check: the cause is not the
	// clock, but a resource that the test has closed or changed.
	if differ(l.reference, l.soon) != "" {
		return ""
	}
	if l.databases != nil {
		// An open database has goroutines.
		l.close()
		if mistake := l.guard(l.breaksWhenKilled); mistake != "" {
			return mistake
		}
	}
	if leftBehind() != "" {
		return ""
	}
	passDecades()
	if l.databases != nil {
		l.late = l.begin()
	}
	d := differ(l.soon, l.late)
	if d == "" {
		d, _ = l.differEarlier(l.soon, l.late)
	}
	if d != "" {
		// The test has ended, so it may no longer be able to create state machines. Then l.found is negative afterwards.
		if l.found >= 0 && l.guard(l.rarelyDependsOnChance) != "" && l.found >= 0 {
			return blameChance(d)
		}
		return "the same log gives different results when it is replayed much later, as after a " +
			"restart: " + d + "\nThe state must not depend on the clock: use the entry's Time instead of " +
			"time.Now, time.Since and time.Until"
	}
	return ""
}

// passDecades advances the virtual time by about 70 years. It gives up early if a recurring timer, such as a
// time.AfterFunc that resets itself, keeps starting goroutines. Firing that timer for decades would take too long.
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
