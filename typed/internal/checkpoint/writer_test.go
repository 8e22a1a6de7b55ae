package checkpoint

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/schema"
)

// fakeState is a Source without Maps.
type fakeState struct {
	engine              kvtest.Disk
	disk                *btree.Disk
	head                Head
	err                 error
	unwritten, captures int
}

func (s *fakeState) Head() Head              { return s.head }
func (s *fakeState) Unwritten() int          { return s.unwritten }
func (s *fakeState) Prune(*btree.Checkpoint) { s.unwritten = 0 }

func (s *fakeState) Freeze() (*btree.Checkpoint, fsm.Saver, error) {
	s.captures++
	return s.disk.Begin(nil, nil), fsm.Bytes([]byte("rest")), s.err
}

// open opens the disk as a restart does, and returns the head of its checkpoint, if it has one.
func (s *fakeState) open(t *testing.T) (w *Writer, stored Head) {
	if s.disk != nil {
		require.NoError(t, s.disk.Close())
	}
	log := slog.New(slog.DiscardHandler)
	disk, root, err := btree.OpenDisk(t.Context(), &s.engine, kv.Options{Logger: log})
	require.NoError(t, err)
	if root != nil {
		stored, err = DecodeHead(root)
		require.NoError(t, err)
	}
	s.disk = disk
	return NewWriter(s, disk, &s.engine, log), stored
}

func TestCheckpointBeginsWhenTheChangesAreLarge(t *testing.T) {
	s := &fakeState{head: Head{Applied: 5, Life: 1}}
	w, _ := s.open(t)
	s.unwritten = s.engine.CheckpointBytes() - 1
	w.BoundChanges()
	require.Zero(t, s.captures)

	s.unwritten++
	w.BoundChanges()
	require.NoError(t, w.Begin().Save(t.Context(), nil))
	w.BoundChanges()

	require.Equal(t, 1, s.captures, "an unchanged state needs no second checkpoint")
	require.Zero(t, s.unwritten)
	_, stored := s.open(t)
	require.Equal(t, s.head, stored)
}

func TestEarlierStateDoesNotReplaceAPreservedCheckpoint(t *testing.T) {
	s := &fakeState{head: Head{Applied: 9}}
	w, _ := s.open(t)
	require.NoError(t, w.Begin().Save(t.Context(), nil))
	w, preserved := s.open(t)
	w.Preserve(preserved)

	s.head.Applied = 8
	_, err := w.Sync()

	require.ErrorIs(t, err, raft.ErrBusy)
	_, stored := s.open(t)
	require.EqualValues(t, 9, stored.Applied)
}

func TestOnlyANewConfigurationEndsACanary(t *testing.T) {
	s := &fakeState{head: Head{Applied: 9}}
	w, _ := s.open(t)
	w.Resume(Head{Applied: 9, Canary: schema.Canary{Is: true}})

	w.NoteConfiguration(3)
	require.Zero(t, s.captures)
	w.NoteConfiguration(10)
	w.Wait()
	require.Equal(t, 1, s.captures)
}

func TestStateThatCannotBeEncodedIsReportedAndTriedAgain(t *testing.T) {
	s := &fakeState{head: Head{Applied: 1}, err: errors.New("cracked")}
	w, _ := s.open(t)
	require.ErrorIs(t, w.Begin().Save(t.Context(), nil), s.err)
	require.ErrorIs(t, w.Unwritable(), s.err)

	s.err = nil

	require.NoError(t, w.Begin().Save(t.Context(), nil))
	require.NoError(t, w.Unwritable())
}
