package storage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// An exact copy of the log must pass later, even if the last entries were never written.
func TestStopRecordsOnlyWhatIsDurable(t *testing.T) {
	s := newStores(t, Options{})
	s.CheckGiven()
	openWithCommands(t, s, 3)
	defer func() { require.NoError(t, s.Close()) }()
	stored, err := s.Log.Load("g")
	require.NoError(t, err)
	_, err = s.CheckLog(&stored)
	require.NoError(t, err)
	s.RecordPlaces()

	s.NoteStatus(&core.Status{Last: raft.LogID{Term: 2, Index: 5}, Durable: 3})
	s.NoteStatus(&core.Status{Last: raft.LogID{Term: 2, Index: 9}, Durable: 6})
	s.env.WaitForGoroutines() // the first new entry is recorded in the background
	s.NoteStatus(&core.Status{Last: raft.LogID{Term: 2, Index: 9}, Durable: 7})
	s.NoteStatus(&core.Status{Last: raft.LogID{Term: 3, Index: 12}, Durable: 8})
	s.RecordStop()

	record, err := os.ReadFile(filepath.Join(s.opts.Dir, "raft-stores"))
	require.NoError(t, err)
	require.Contains(t, string(record), `"term":2,"index":7`)
}

// A new leader overwrites the end of the log, so the first new entry has a lower index than the last one at the start.
func TestFirstNewEntryIsRecordedAfterATruncation(t *testing.T) {
	s := newStores(t, Options{})
	s.CheckGiven()
	openWithCommands(t, s, 9)
	defer func() { require.NoError(t, s.Close()) }()
	stored, err := s.Log.Load("g")
	require.NoError(t, err)
	_, err = s.CheckLog(&stored)
	require.NoError(t, err)
	s.RecordPlaces()

	s.NoteStatus(&core.Status{Last: stored.Last, Durable: 9})
	s.NoteStatus(&core.Status{Last: raft.LogID{Term: 2, Index: 5}, Durable: 5})
	s.env.WaitForGoroutines()

	record, err := os.ReadFile(filepath.Join(s.opts.Dir, "raft-stores"))
	require.NoError(t, err)
	require.Contains(t, string(record), `"term":2,"index":5`)
}
