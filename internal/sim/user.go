package sim

import (
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/sim/checkers"
)

// User lets a caller test its own state machine in the simulator. Every member runs that state machine alongside the
// simulator's built-in key-value store. Each client write carries a command for both.
type User struct {
	// Machine returns an empty state machine. It is called whenever a member starts.
	Machine func(member int) fsm.StateMachine
	// Command generates the command for a simulated client's next write.
	Command func() []byte
	// Bytes is the expected maximum size of a command from the Command function. The simulator raises the members' size
	// limits to fit it.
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
