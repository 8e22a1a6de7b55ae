//go:build go1.27

package raft

import (
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"

	"github.com/jraft-go/jraft/fsm"
	jraft "github.com/jraft-go/jraft/raft"
)

// Config.RestoreCommittedLogs was added in hashicorp/raft 1.8. This package also builds with 1.7, so it looks that
// field up by reflection, and defines the related names itself instead of aliasing them.

// ErrIncompatibleLogStore is the error of [NewRaft] if Config.RestoreCommittedLogs is set, and the
// store is not a [CommitTrackingLogStore].
var ErrIncompatibleLogStore = errors.New("raft: Config.RestoreCommittedLogs is set, but the " +
	"LogStore is not a CommitTrackingLogStore")

// CommitTrackingLogStore is a [LogStore] that also keeps a commit index, for
// Config.RestoreCommittedLogs.
type CommitTrackingLogStore interface {
	LogStore
	// StageCommitIndex sets the index that the next StoreLogs writes, atomically with its entries.
	StageCommitIndex(index uint64) error
	// GetCommitIndex returns the last commit index that was written, or 0 if there is none.
	GetCommitIndex() (uint64, error)
}

// InmemCommitTrackingStore is a [CommitTrackingLogStore] in memory, for tests.
type InmemCommitTrackingStore struct {
	InmemStore
	commit atomic.Uint64
}

// NewInmemCommitTrackingStore returns an empty store.
func NewInmemCommitTrackingStore() *InmemCommitTrackingStore {
	return &InmemCommitTrackingStore{InmemStore: *NewInmemStore()}
}

// StageCommitIndex implements [CommitTrackingLogStore].
func (s *InmemCommitTrackingStore) StageCommitIndex(index uint64) error {
	s.commit.Store(index)
	return nil
}

// GetCommitIndex implements [CommitTrackingLogStore].
func (s *InmemCommitTrackingStore) GetCommitIndex() (uint64, error) { return s.commit.Load(), nil }

// restoreCommittedLogs returns the field c.RestoreCommittedLogs. The result is the zero Value with hashicorp/raft
// 1.7, which lacks the field.
func restoreCommittedLogs(c *Config) reflect.Value {
	return reflect.ValueOf(c).Elem().FieldByName("RestoreCommittedLogs")
}

// trackCommits makes every log append also store the commit index, so that committed entries can be replayed at the
// next start. It does nothing unless Config.RestoreCommittedLogs is set.
func (r *Raft) trackCommits() error {
	if field := restoreCommittedLogs(r.config.Load()); !field.IsValid() || !field.Bool() {
		return nil
	}
	store, ok := r.logs.logs.(CommitTrackingLogStore)
	if !ok {
		return ErrIncompatibleLogStore
	}
	r.RestoreCommittedLogs = true
	r.logs.appending = func(last *Log) error {
		commit := r.machine.ahead.Load()
		if n := r.Node(); n != nil {
			s := n.Status()
			commit = max(commit, min(uint64(s.Applied), r.LastIndex()))
			// A new leader may already have replaced, in memory, the entries that are about to be stored. The commit
			// index would then refer to the replacements. So use it only if the in-memory log still ends in the term of
			// the entries being stored.
			if uint64(s.LastTerm) == last.Term {
				commit = max(commit, uint64(s.Commit))
			}
		}
		return store.StageCommitIndex(min(commit, last.Index))
	}
	return nil
}

// replayCommitted applies the log to the FSM up to the stored commit index, before the member starts. It stops early at
// an entry that carries part of a backup (see [Raft.Restore]), and leaves the rest to the running member.
func (r *Raft) replayCommitted() error {
	commit, err := r.logs.logs.(CommitTrackingLogStore).GetCommitIndex()
	if err != nil {
		return fmt.Errorf("read the commit index: %w", err)
	}
	m := r.machine
	batcher, batches := m.forNode().(fsm.BatchApplier)
	m.members = r.snapshots.current().Configuration
	for i := jraft.Index(m.ahead.Load() + 1); uint64(i) <= commit && i <= r.lastStored(); i++ {
		switch e, err := r.logs.entry(i); {
		case err != nil:
			return err
		case e.Kind == jraft.EntryRestore:
			return nil
		case e.Kind == jraft.EntryConfiguration:
			c, _ := jraft.DecodeConfiguration(e.Index, e.Data) // logStore.load has already decoded it successfully
			m.OnConfiguration(c)
		case e.Kind == jraft.EntryCommand && batches:
			var b fsm.Batch
			b.Reset([]jraft.Entry{e})
			if err := batcher.ApplyBatch(&b); err != nil {
				return err
			}
		case e.Kind == jraft.EntryCommand:
			m.Apply(e)
		}
		m.ahead.Store(uint64(i))
	}
	return nil
}
