package rafttest

import (
	"cmp"
	"fmt"
	"strings"
)

// maxComparedBytes limits how much state findChangesBeforeErrors compares in total. It encodes the whole state twice
// per failed command, which is too slow for a large state and many failures.
const maxComparedBytes = 32 << 20

// findChangesBeforeErrors records a warning for each command that modifies the state and then returns an error.
func (c *checker) findChangesBeforeErrors(first *replayRun) {
	// Replay the log on two state machines. The first detects a command that returns an error but still changes the
	// state. The second lags behind, and provides the state from just before that command, so that the changed field
	// can be named.
	var t, before *replayRun
	applied, appliedBefore, compared := 0, 0, 0
	for i, value := range first.values {
		if !first.machine.(typedMachine).TypedRefused(value) {
			continue
		}
		topic := "error in " + c.commandName(first, i)
		if c.notes.has(topic) || compared > maxComparedBytes {
			continue
		}
		if t == nil {
			t, before = c.begin(), c.begin()
		}
		c.apply(t, applied, i, 1)
		was := storedState(t)
		c.apply(t, i, i+1, 1)
		applied, compared = i+1, compared+len(was)
		if storedState(t) == was {
			continue
		}
		c.apply(before, appliedBefore, i, 1)
		appliedBefore = i
		old, now := leaves(fieldsOf(before.machine)), leaves(fieldsOf(t.machine))
		paths := changedPaths(old, now)
		if len(paths) == 0 {
			// The encoded state differs, but no field does. So the command has changed nothing, and the application's
			// codec is merely nondeterministic.
			continue
		}
		c.notes.add(note{topic, fmt.Sprintf("%s changes %s from %s to %s, and then returns %s\nThe change stays, "+
			"although the caller gets an error. Remove the option typed.NoRollback, or check "+
			"everything before the first change. If the change is meant to stay, return the failure as a result",
			c.event(i), cmp.Or(paths[0], "the state"), orMissing(old[paths[0]]), orMissing(now[paths[0]]),
			brief(strings.Replace(t.results[i], "error", "the error", 1)))})
	}
}

// storedState returns the encoded application state of t, or "" if encoding fails. It leaves out the idempotency keys
// that package typed stores next to that state.
func storedState(t *replayRun) string {
	saver, err := t.machine.(typedMachine).TypedStateSaver()
	if err != nil || saver == nil {
		return ""
	}
	saved, err := write(saver)
	if err != nil {
		return ""
	}
	return saved.String()
}
