package sim

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// User adds a user's state machine and commands to a run. Every member runs that state machine next to the registers.
// Each client command then writes to its key as usual, and also carries one of the user's commands.
type User struct {
	// Machine returns an empty state machine. It is called whenever a member starts.
	Machine func(member int) fsm.StateMachine
	// Command returns the next command.
	Command func() []byte
	// Bytes is the size of the largest command that the simulated members must accept. Larger commands may be refused.
	Bytes int
}

// command encodes a write to a key.
func (c *Cluster) command(serial uint64, key, size int) []byte {
	if c.User == nil {
		return checkers.Command(serial, key, size)
	}
	return append(checkers.Command(serial, key, 0), c.User.Command()...)
}

// userMachine returns a new instance of the user's state machine, or nil if there is none.
func (m *member) userMachine() fsm.StateMachine {
	if m.c.User == nil {
		return nil
	}
	return m.c.User.Machine(m.Index)
}
