package apply

import (
	"math"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// NewWitness returns an applier for a witness, a member without a state machine. The applier starts after the given
// index, and applies only configuration entries. Its snapshots are flagged as metadata-only, so that an ordinary member
// can't mistake one for an empty state.
func NewWitness(applied raft.Index) *Applier {
	a := New(noState{}, applied)
	a.witness, a.Version = true, math.MaxUint32
	return a
}

// noState is a placeholder for the state machine that a witness does not have. It is never called.
type noState struct{ fsm.StateMachine }

// mark returns the data for a witness's snapshot. It consists only of metadata, because a witness has no state machine.
func (a *Applier) mark() Cut {
	return Cut{
		Last: a.applied, Configuration: a.members.Clone(), Time: a.time, Bytes: a.bytes,
		State: a.applied.Index, Saver: fsm.Bytes(nil), Mark: true,
	}
}
