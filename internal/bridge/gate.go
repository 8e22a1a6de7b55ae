package bridge

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// CheckCommand returns an error if a program with the given schema could not apply cmd in a group of the given version.
// The only user code that it may run is a codec.
type CheckCommand = func(cmd []byte, schema string, version uint32) error

// gated is a state machine of package typed.
type gated interface {
	// Gate returns the data of the machine's raft.Schema, and the function that checks commands against a schema. If
	// wrapped is true, another state machine wraps this one, so the check accepts the wrapper's commands too.
	Gate(id raft.PeerID, wrapped bool) (schema string, check CheckCommand)
}

// GateOf returns the schema of the commands that sm can decode, and its check. Both are zero unless sm is or wraps a
// state machine of package typed.
func GateOf(id raft.PeerID, sm fsm.StateMachine) (schema string, check CheckCommand) {
	g := Find[gated](sm)
	if g == nil {
		return "", nil
	}
	_, direct := sm.(gated)
	return g.Gate(id, !direct)
}
