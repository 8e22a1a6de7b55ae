package rafttest

import (
	"errors"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// isDroppedBy reports whether the error of a replay on m says that m's release can't read the command, although another
// release has applied it. A release may drop a command once every member has a later snapshot. A member that has no such
// snapshot stops, which fails the test.
func (e *event) isDroppedBy(m fsm.StateMachine, err error) bool {
	other, typed := m.(typedMachine)
	return typed && e.machine != nil && e.machine.TypedRelease() != other.TypedRelease() && errors.Is(err, raft.ErrFormat)
}

// agreesAcrossReleases reports whether the command's first result, and the given result from the state machine m, come
// from different releases of a typed application, and differ only as such results may. A release may add a field to a
// result, and may reword an error.
func (e *event) agreesAcrossReleases(m fsm.StateMachine, result any) bool {
	other, typed := m.(typedMachine)
	if !typed || e.machine == nil || e.machine.TypedRelease() == other.TypedRelease() {
		return false
	}
	if other.TypedRefused(e.reply) && other.TypedRefused(result) {
		return true
	}
	// A release drops the fields that it lacks, so the results look the same to the older one.
	for _, reader := range []typedMachine{e.machine, other} {
		if text(reader.TypedResult(e.Data, e.reply)) == text(reader.TypedResult(e.Data, result)) {
			return true
		}
	}
	return false
}
