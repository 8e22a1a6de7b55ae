package fleet

import (
	"encoding/json"
	"io"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// State is a state machine that keeps all its commands.
type State struct {
	// Before, if set, is called before each command and each read from a snapshot, so that a test can block them.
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

func (s *State) wait() {
	if s.Before != nil {
		s.Before()
	}
}

// Apply implements fsm.StateMachine.
func (s *State) Apply(e raft.Entry) any {
	s.wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.commands = append(s.commands, string(e.Data))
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
	err := json.NewDecoder(blockableReader{r, s}).Decode(&commands)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.commands = commands
	return err
}

type blockableReader struct {
	io.Reader
	by *State
}

// Read implements io.Reader.
func (h blockableReader) Read(p []byte) (int, error) {
	h.by.wait()
	return h.Reader.Read(p)
}
