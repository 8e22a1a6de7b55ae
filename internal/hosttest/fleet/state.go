package fleet

import (
	"encoding/json"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// State is a state machine that keeps all its commands.
type State struct {
	// Before, if set, is called before each command and each restore, which it may hold up.
	Before func()

	mu       sync.Mutex
	commands []string
}

// Commands returns the commands in their order.
func (s *State) Commands() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.commands)
}

func (s *State) change(f func()) {
	if s.Before != nil {
		s.Before()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// Apply implements fsm.StateMachine.
func (s *State) Apply(e raft.Entry) any {
	s.change(func() { s.commands = append(s.commands, string(e.Data)) })
	return nil
}

// Snapshot implements fsm.StateMachine.
func (s *State) Snapshot() (fsm.Saver, error) {
	text, err := json.Marshal(s.Commands())
	return fsm.Bytes(text), err
}

// Restore implements fsm.StateMachine.
func (s *State) Restore(r fsm.SnapshotReader) error {
	var commands []string
	err := json.NewDecoder(r).Decode(&commands)
	s.change(func() { s.commands = commands })
	return err
}
