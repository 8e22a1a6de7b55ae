package apply

import (
	"math"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// NewWitness returns an applier for a witness, a member without a state machine, starting after the given index. The
// applier tracks configuration entries, and skips all others. Its snapshots contain only metadata, so a member with a
// state machine never starts from one of them.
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
