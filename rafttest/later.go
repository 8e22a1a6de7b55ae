package rafttest

import (
	"runtime/metrics"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// delayedReplay detects state machines that read the clock, for example to expire data after a month. It replays the
// log twice, decades of virtual time apart, and compares the results.
//
// It runs after the test, which a jump in time would disturb. Running members would also make the jump take hours.
type delayedReplay struct {
	*checker
	// These two state machines replay the same log: the first at once, and the second after decades of virtual time.
	soon, late *replayRun
	// These two state machines restore the last snapshot at the same two times, and apply the repeated commands. They
	// are nil unless [checker.restoreMayReadClock].
	restoredSoon, restoredLate *replayRun
}

// prepareDelayedReplay sets up a final check, which replays the log after decades of virtual time. Call it once all
// other checks have passed. It returns nil if there is nothing to replay. Otherwise the caller must call the result's
// finish or close method.
func (c *checker) prepareDelayedReplay() *delayedReplay {
	if c.backup || c.numApplied == 0 {
		return nil
	}
	// Create the state machines for the replay now, before the test releases resources that their constructor may need.
	own := newChecker(c.settings, c.log)
	own.numApplied, own.reference = c.numApplied, c.reference
	own.saved[c.numApplied], own.restores = c.saved[c.numApplied], c.restores
	l := &delayedReplay{checker: own, soon: own.begin(), late: own.begin()}
	if c.restoreMayReadClock() {
		l.restoredSoon, l.restoredLate = own.begin(), own.begin()
	}
	return l
}

// restoreMayReadClock reports whether a restore changes the state or the results if the commands are dated years back.
// That is no proof, because a state machine need not be able to store such times. The proof is a Restore after the test.
// That Restore is not tried without a reason, because a correct one may use a goroutine or a mock that ends with the test.
func (c *checker) restoreMayReadClock() bool {
	log := slices.Clone(c.log)
	// The clocks of the simulator are decades ahead of the virtual time.
	back := 2*365*24*time.Hour + max(0, time.Until(log[len(log)-1].Time))
	for i := range log {
		log[i].Index, log[i].Time = c.reserveIndexes(1), log[i].Time.Add(-back)
	}
	past := c.withLog(log)
	defer past.close()
	d := past.guard(func() string {
		whole, restored := past.begin(), past.begin()
		past.apply(whole, 0, c.numApplied, 1)
		s, err := save(whole.machine)
		if err != nil {
			return err.Error()
		}
		// Nothing has expired by the time of the first command, so a correct Restore leaves nothing out.
		meta := past.metaAt(c.numApplied)
		if i := slices.IndexFunc(log, func(e event) bool { return e.Kind == raft.EntryCommand }); i >= 0 {
			meta.Time = log[i].Time
		}
		if err := restoreAs(restored.machine, meta, s); err != nil {
			return err.Error()
		}
		for _, t := range []*replayRun{whole, restored} {
			t.state = past.stateOf(t.machine)
			past.apply(t, c.numApplied, len(log), 1)
		}
		return past.differ(whole, restored, c.numApplied)
	})
	return d != ""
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
	canRestore := l.restoredSoon != nil && l.differsAfterRestore(l.restoredSoon) == ""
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
		l.late, l.restoredLate = l.begin(), l.begin()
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
	if !canRestore {
		return ""
	}
	if d := l.differsAfterRestore(l.restoredLate); d != "" {
		return "a snapshot gives different results when it is restored much later: " + d + "\nNeither Restore nor the " +
			"function of typed.Rebuild may depend on the clock. In Restore, use Meta().Time instead of time.Now"
	}
	return ""
}

// differsAfterRestore restores the last snapshot into t, and describes how the repeated commands then differ from the
// first replay, or returns "". It compares only their results, because Restore may leave out expired data.
func (l *delayedReplay) differsAfterRestore(t *replayRun) string {
	return l.guard(func() string {
		if err := l.resume(t, l.numApplied, l.saved[l.numApplied]); err != nil {
			return "Restore fails: " + err.Error()
		}
		t.state = l.reference.state
		return l.differ(l.reference, t, l.numApplied)
	})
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
