package rafttest

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file compares the real members with each other and with a replay, and looks for the cause of a difference.

// differsFromMembers compares the results and states of the real members, which applied the log over time and through
// restarts, with a replay that applied it in one instant.
func (c *checker) differsFromMembers(first *replayRun) string {
	if len(c.members) == 0 {
		// Skip the comparison with the real members, because none has applied this log. That happens while a failing
		// log is being shortened to a minimal example.
		return ""
	}
	differ := c.mismatch
	for i, e := range c.log[:c.numApplied] {
		if e.Kind == raft.EntryCommand && e.result != first.results[i] && differ == "" &&
			!e.agreesAcrossReleases(first.machine, first.values[i]) {
			differ = fmt.Sprintf("%s has returned %s on %s, and returns %s if the whole log is applied at "+
				"once", c.event(i), brief(e.result), e.by, brief(first.results[i]))
		}
	}
	if differ == "" {
		// The replay's state goes through Restore as those of the members do, because Restore may leave out expired data.
		differ = c.compare(c.saved[c.numApplied], "a new state machine to which the whole log is applied")
	}
	if differ == "" {
		return ""
	}
	return differ + "\n" + c.causeOfDifference(first)
}

// causeOfDifference names the mistake that has made members differ, if a replay can show that mistake. Its replays are
// too slow for a test that passes.
func (c *checker) causeOfDifference(first *replayRun) string {
	// Longer pauses are needed because [Simulate] advances the clock between calls, whatever the entries' times are. But
	// they hide the mistake if data has a short life, and so has expired in both replays.
	longer := min(time.Second, 10*time.Minute/time.Duration(len(c.log)))
	if c.dependsOnPauses(0) || c.dependsOnPauses(longer) {
		return "The state must not depend on the clock: use the entry's Time instead of time.Now and time.Since"
	}
	const most = 100
	for _, at := range c.restores.indexes[max(0, len(c.restores.indexes)-most):] {
		// A snapshot may end with an entry that the state machine does not see.
		if i := slices.IndexFunc(c.log, func(e event) bool { return e.Index > at }); i > 0 {
			c.log[i-1].restored = true
		}
	}
	for _, check := range []func(*replayRun) string{c.changesWhileSaving, c.losesState, c.keepsState} {
		if mistake := check(first); mistake != "" {
			return "The cause: " + mistake
		}
	}
	return "No replay of the log shows that, so look for what only a member has: a change of the state in OnLeaderStart, " +
		"in a query or by the test, a value such as the member's ID, or a variable that members share. If the test runs " +
		"two releases of the state machine, check that both apply a command alike, and that each restores the other's snapshot"
}

// dependsOnPauses reports whether the state machine reads the clock. It moves the log's times into the present, and
// applies each entry at its time, as a member does. It then applies the same entries at once, as a restarted member does.
// No pause between two entries is shorter than least.
func (c *checker) dependsOnPauses(least time.Duration) bool {
	moved := c.withLog(slices.Clone(c.log))
	defer moved.close()
	paced := moved.begin()
	var before time.Time
	for i, e := range c.log {
		if !before.IsZero() {
			c.pass(max(e.Time.Sub(before), least))
		}
		before, moved.log[i].Time = e.Time, time.Now().UTC()
		moved.apply(paced, i, i+1, 1)
	}
	paced.state = moved.stateOf(paced.machine)
	if !before.IsZero() {
		c.pass(time.Since(before))
	}
	return moved.differ(paced, moved.replay(1), 0) != ""
}

// pass lets virtual time pass, in steps that [checker.guard] does not take for a hang.
func (c *checker) pass(d time.Duration) {
	for ; d > 0; d -= waitLimit / 2 {
		<-time.After(min(d, waitLimit/2))
		c.progress()
	}
}

// sameMembers checks that all members have the same state. It is the only check that runs once the group has restored a
// backup, because replaying the log then no longer reproduces the state.
func (c *checker) sameMembers() string {
	if c.mismatch != "" {
		return c.mismatch
	}
	return c.compare(c.members[0].content, string(c.members[0].id))
}

// compare describes the first member whose state differs from that of the given snapshot, or returns "". It first applies
// a few extra commands to a copy of each state, because a state machine may delete expired data lazily.
func (c *checker) compare(snapshot *content, whose string) string {
	want := c.begin()
	if err := c.resume(want, c.numApplied, snapshot); err != nil {
		return fmt.Sprintf("Restore of the snapshot of %s fails: %v", whose, err)
	}
	for _, m := range c.members {
		t := c.begin()
		if err := c.resume(t, c.numApplied, m.content); err != nil {
			return fmt.Sprintf("Restore of the snapshot of %s fails: %v", m.id, err)
		}
		// The results that are stored for idempotency keys may differ between releases.
		if t.state != want.state && (!c.upgraded || c.state != nil || storedState(t) != storedState(want)) {
			return fmt.Sprintf("%s's state differs from that of %s: %s", m.id, whose, stateDifference(t, want))
		}
	}
	return ""
}

// restores describes the snapshots that members have restored.
type restores struct {
	// indexes has the last index of each snapshot.
	indexes []raft.Index
	// latest is the latest time of a snapshot. A member may have left out data that had expired by then, although that
	// may be later than the last command.
	latest time.Time
}

func (r *restores) add(last raft.Index, at time.Time) {
	r.indexes = append(r.indexes, last)
	r.latest = laterOf(r.latest, at)
}

func laterOf(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
