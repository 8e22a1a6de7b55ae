package bridge

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// CheckCommand returns why a program with a schema could not apply a command in a group of that
// version. Of the user's code it runs only a codec.
type CheckCommand = func(cmd []byte, schema string, version uint32) error

// gated is a state machine of package typed.
type gated interface {
	// Gate returns the data of its raft.Schema. If it is wrapped, other commands than its own pass.
	Gate(id raft.PeerID, wrapped bool) (schema string, check CheckCommand)
}

// GateOf returns what the state machine of a member can decode, or zeros if it does not say.
func GateOf(id raft.PeerID, sm fsm.StateMachine) (schema string, check CheckCommand) {
	g := Find[gated](sm)
	if g == nil {
		return "", nil
	}
	_, direct := sm.(gated)
	return g.Gate(id, !direct)
}
