package rafttest

import (
	"cmp"
	"fmt"
	"strings"
)

// maxComparedBytes bounds the total size of the encoded states that findChangesBeforeErrors compares. That check
// encodes the whole state twice for each failed command, which is too slow for a large state and thousands of
// failures.
const maxComparedBytes = 32 << 20

// findChangesBeforeErrors adds a note for each command that changes the stored state and then returns an error.
func (c *checker) findChangesBeforeErrors(first *replayRun) {
	// Two state machines replay the log: t runs each failed command, and before stops just short of that command. The
	// second is advanced only when its state is needed to name the changed field.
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
			// No field has changed. The bytes differ only because the application's codec is not deterministic.
			continue
		}
		c.notes.add(note{topic, fmt.Sprintf("%s changes %s from %s to %s, and then returns %s\nThe change stays, "+
			"although the caller gets an error. Give typed.New the option typed.Atomic, which undoes it, or check "+
			"everything before the first change. If the change is meant to stay, return the failure as a result",
			c.event(i), cmp.Or(paths[0], "the state"), orMissing(old[paths[0]]), orMissing(now[paths[0]]),
			brief(strings.Replace(t.results[i], "error", "the error", 1)))})
	}
}

// storedState returns the encoded state of a typed machine without its idempotency keys, or "" if it can't be saved.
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
