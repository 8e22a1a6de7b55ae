package main

import (
	"context"
	"encoding/json"
	"maps"
	"sync"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// store is the replicated state of one shard.
type store struct {
	// mu guards the data, because HTTP handlers read it concurrently with Apply.
	mu     sync.Mutex
	values values
}

type values map[string][]byte

type command struct {
	Key   string
	Value []byte // nil deletes the key
}

// Apply sets or deletes a key.
func (s *store) Apply(e raft.Entry) any {
	var c command
	if err := json.Unmarshal(e.Data, &c); err != nil {
		return err // not a panic, which would stop every replica
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values[c.Key] = c.Value
	if c.Value == nil {
		delete(s.values, c.Key)
	}
	return nil
}

func (s *store) get(key string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[key]
}

// Snapshot copies the map, which is quick because a shard is small.
func (s *store) Snapshot() (fsm.Saver, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.values), nil
}

// Save writes the copy while further commands are applied.
func (v values) Save(_ context.Context, w fsm.SnapshotWriter) error {
	return json.NewEncoder(w).Encode(v)
}

func (values) Release() {}

// Restore replaces the whole state.
func (s *store) Restore(r fsm.SnapshotReader) error {
	restored := values{}
	if err := json.NewDecoder(r).Decode(&restored); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = restored
	return nil
}
