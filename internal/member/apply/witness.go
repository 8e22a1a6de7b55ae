package apply

import (
	"math"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// NewWitness returns the applier of a witness, which has applied the log up to an index. It follows
// the configurations, and passes over all other entries. Its cuts are marks of a state that nobody
// has, so a member with a state machine takes none of them for a snapshot.
func NewWitness(applied raft.Index) *Applier {
	a := New(noState{}, applied)
	a.witness, a.Version = true, math.MaxUint32
	return a
}

// noState stands for the state machine that a witness does not have. It is never called.
type noState struct{ fsm.StateMachine }

// mark returns the cut of a witness.
func (a *Applier) mark() Cut {
	return Cut{
		Last: a.applied, Configuration: a.members.Clone(), Time: a.time, Bytes: a.bytes,
		State: a.applied.Index, Saver: fsm.Bytes(nil), Mark: true,
	}
}
