// readme:begin

package main

import (
	"bytes"
	"encoding/gob"
	"log"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// store is the state machine. It needs a lock, because reads run beside Apply and Restore.
type store struct {
	mu     sync.Mutex
	values map[string]string
}

// Apply runs a committed command of the form NAME=VALUE, and returns the number of settings.
func (s *store) Apply(e raft.Entry) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	name, value, _ := strings.Cut(string(e.Data), "=")
	s.values[name] = value
	return len(s.values)
}

// Snapshot captures the state. The member writes the result to disk while commands go on.
func (s *store) Snapshot() (fsm.Saver, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(s.values)
	return fsm.Bytes(b.Bytes()), err
}

// Restore replaces the whole state with that of a snapshot.
func (s *store) Restore(r fsm.SnapshotReader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	log.Print("loading the settings as of entry ", r.Meta().Last.Index)
	clear(s.values)
	return gob.NewDecoder(r).Decode(&s.values)
}

func (s *store) get(name string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[name]
}
