package main

import (
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
)

// store is the replicated key-value map. It is partitioned by the hash of the key, so that a scan or a copy blocks
// commands only for as long as one partition takes. The zero value is an empty store.
type store struct {
	// mu guards the data, because HTTP handlers read it concurrently with Apply.
	mu    sync.Mutex
	parts [1024]part
}

type part struct {
	items map[string]item
	// owned implements copy-on-write. It is false while a snapshot may share the items map, which must then be cloned
	// before it is modified.
	owned bool
	// changed is closed at the next change. It is nil while nobody waits for a change.
	changed chan struct{}
}

type item struct {
	Value   []byte
	Version uint64    // the index of the command that last set the key
	Expires time.Time // zero if the key never expires
}

// versionAppend is the application version that added command.Append. An older program would ignore the field and
// overwrite the key, so the group rejects such a command until all members have this version.
const versionAppend = 1

// command sets, extends or deletes a key.
type command struct {
	Key   string
	Value []byte // nil deletes the key
	TTL   time.Duration
	// If, unless nil, is the version that the key must have. Version 0 means that the key must not exist.
	If *uint64

	// Append appends Value to the key's current value.
	Append bool `json:",omitempty"`
}

func (s *store) part(key string) *part {
	return &s.parts[crc32.ChecksumIEEE([]byte(key))%uint32(len(s.parts))]
}

// Apply returns the key's new version, or 0 if the key did not have the version in command.If.
func (s *store) Apply(e raft.Entry) any {
	var c command
	if err := json.Unmarshal(e.Data, &c); err != nil {
		return err // not a panic, which would stop every member
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.part(c.Key)
	if c.If != nil && *c.If != p.items[c.Key].Version {
		return uint64(0)
	}
	i := item{Value: c.Value, Version: uint64(e.Index)}
	if old := p.items[c.Key]; c.Append {
		if len(old.Value)+len(c.Value) > maxValue {
			return errTooLong
		}
		i.Value, i.Expires = slices.Concat(old.Value, c.Value), old.Expires
	}
	if !p.owned {
		p.items, p.owned = maps.Collect(maps.All(p.items)), true
	}
	if c.TTL > 0 {
		i.Expires = e.Time.Add(c.TTL) // use the entry's time, because the members' clocks differ
	}
	p.items[c.Key] = i
	if c.Value == nil {
		delete(p.items, c.Key)
	}
	p.announce()
	return i.Version
}

func (p *part) announce() {
	if p.changed != nil {
		close(p.changed)
		p.changed = nil
	}
}

// get returns the item of a key, with version 0 if the key does not exist. The channel is closed when the item may
// have changed.
func (s *store) get(key string) (item, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.part(key)
	if p.changed == nil {
		p.changed = make(chan struct{})
	}
	return p.items[key], p.changed
}

// expired returns a deletion for each expired key. A deletion has no effect if its key is set again first.
func (s *store) expired(now time.Time) (deletions []command) {
	for i := range s.parts {
		s.mu.Lock()
		for key, item := range s.parts[i].items {
			if !item.Expires.IsZero() && item.Expires.Before(now) {
				deletions = append(deletions, command{Key: key, If: &item.Version})
			}
		}
		s.mu.Unlock()
	}
	return deletions
}

// Snapshot takes microseconds, however large the state is, because it copies no items.
func (s *store) Snapshot() (fsm.Saver, error) { return saver(s.pin()), nil }

// pin returns the items of all parts, in maps that later commands don't change.
func (s *store) pin() (pinned []map[string]item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.parts {
		s.parts[i].owned = false
		pinned = append(pinned, s.parts[i].items)
	}
	return pinned
}

// Digest lets members compare their states.
func (s *store) Digest() (fsm.Saver, error) { return digest(s.pin()), nil }

type digest []map[string]item

// Save writes bytes that depend on the state alone. Those of an encoder, such as JSON's, may change with the version of Go.
func (d digest) Save(_ context.Context, w fsm.SnapshotWriter) error {
	for _, items := range d {
		for _, key := range slices.Sorted(maps.Keys(items)) {
			i := items[key]
			if _, err := fmt.Fprintf(w, "%x %x %d %d\n", key, i.Value, i.Version, i.Expires.UnixMicro()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (digest) Release() {}

type saver []map[string]item

// Save writes the state while further commands are applied.
func (s saver) Save(_ context.Context, w fsm.SnapshotWriter) error {
	encoder := json.NewEncoder(w)
	for _, items := range s {
		if err := encoder.Encode(items); err != nil {
			return err
		}
	}
	return nil
}

func (saver) Release() {}

// Restore replaces the whole state.
func (s *store) Restore(r fsm.SnapshotReader) error {
	restored, decoder := &store{}, json.NewDecoder(r)
	for i := range restored.parts {
		if err := decoder.Decode(&restored.parts[i].items); err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.parts {
		s.parts[i].announce()
	}
	s.parts = restored.parts
	return nil
}
