package check

import (
	"encoding/json"
	"io"
	"slices"
	"sync"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/jraft-go/jraft/contrib/hashicorp/raft"
)

type library string

const ours, theirs library = "jraft", "hashicorp"

// member is what a process uses of the Raft of either library.
type member interface {
	Apply([]byte, time.Duration) raft.ApplyFuture
	BootstrapCluster(raft.Configuration) raft.Future
	State() raft.RaftState
	LeaderCh() <-chan bool
}

type stores interface {
	raft.LogStore
	raft.StableStore
}

func (l library) start(
	c *raft.Config, f raft.FSM, s stores, snaps raft.SnapshotStore, t raft.Transport,
) (member, error) {
	if l == theirs {
		return hraft.NewRaft(c, f, s, s, snaps, t)
	}
	return raft.NewRaft(c, f, s, s, snaps, t)
}

// list is a state machine that keeps its commands.
type list struct {
	mu    sync.Mutex
	items []string
}

func (s *list) Apply(l *raft.Log) any {
	if string(l.Data) == "panic" {
		panic("a defect of the state machine")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.items = append(s.items, string(l.Data))
	return nil
}

func (s *list) all() items {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.items)
}

func (s *list) Snapshot() (raft.FSMSnapshot, error) { return s.all(), nil }

func (s *list) Restore(r io.ReadCloser) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return json.NewDecoder(r).Decode(&s.items)
}

type items []string

func (s items) Persist(sink raft.SnapshotSink) error { return json.NewEncoder(sink).Encode(s) }
func (items) Release()                               {}

// watchedStores reports each write after it is done.
type watchedStores struct {
	stores
	after func(step string)
}

func (s watchedStores) Set(key, value []byte) error {
	defer s.after(string(key))
	return s.stores.Set(key, value)
}

func (s watchedStores) SetUint64(key []byte, value uint64) error {
	defer s.after(string(key))
	return s.stores.SetUint64(key, value)
}

func (s watchedStores) StoreLogs(logs []*raft.Log) error {
	defer s.after(logs[0].Type.String())
	return s.stores.StoreLogs(logs)
}

func (s watchedStores) DeleteRange(lo, hi uint64) error {
	s.after("snapshot") // usually, that is what has just been written
	defer s.after("DeleteRange")
	return s.stores.DeleteRange(lo, hi)
}
