package apply

import (
	"math"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// NewWitness returns the applier of a witness that has applied the log up to an index. It tracks the configurations,
// and skips all other entries. Its snapshots have only metadata, and refer to a state that no member has. So a member
// with a state machine never starts from a witness's snapshot.
func NewWitness(applied raft.Index) *Applier {
	a := New(noState{}, applied)
	a.witness, a.Version = true, math.MaxUint32
	return a
}

// noState is a placeholder for the state machine that a witness does not have. It is never called.
type noState struct{ fsm.StateMachine }

// mark returns the metadata-only cut of a witness.
func (a *Applier) mark() Cut {
	return Cut{
		Last: a.applied, Configuration: a.members.Clone(), Time: a.time, Bytes: a.bytes,
		State: a.applied.Index, Saver: fsm.Bytes(nil), Mark: true,
	}
}
