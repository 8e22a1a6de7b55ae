package sim

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// User is what a user brings into a run: a state machine, which every member has beside the
// register, and commands for it. Each command of a client then writes to its key as always, and
// carries a command of the user.
type User struct {
	Machine func(member int) fsm.StateMachine // returns an empty one whenever a member starts
	Command func() []byte                     // returns the next command
	Bytes   int                               // the room for a command; larger ones are refused
}

// command encodes a write to a key.
func (c *Cluster) command(serial uint64, key, size int) []byte {
	if c.User == nil {
		return checkers.Command(serial, key, size)
	}
	return append(checkers.Command(serial, key, 0), c.User.Command()...)
}

// userMachine returns a new state machine of the user; nil: there is no user.
func (m *member) userMachine() fsm.StateMachine {
	if m.c.User == nil {
		return nil
	}
	return m.c.User.Machine(m.Index)
}
