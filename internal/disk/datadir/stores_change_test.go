package datadir

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// failingOpens is a file system that can't open files in the mode "read" or "write", if failing names that mode.
type failingOpens struct {
	vfs.FS
	failing string
}

func (f *failingOpens) Open(name string) (vfs.File, error) {
	if f.failing == "write" {
		return nil, raft.ErrDiskFull
	}
	return f.FS.Open(name)
}

func (f *failingOpens) OpenRead(name string) (vfs.File, error) {
	if f.failing == "read" {
		return nil, raft.ErrBusy
	}
	return f.FS.OpenRead(name)
}

// The first position is that of the first new entry after a start, and the second is that of the stop.
func TestPositionIsRecordedAfterAFailedAttempt(t *testing.T) {
	for _, mode := range []string{"read", "write"} {
		t.Run(mode, func(t *testing.T) {
			files, c := &failingOpens{FS: vfs.OS()}, &raft.Configuration{}
			d := Dir{Path: t.TempDir(), Member: transport.Member{Group: "g", ID: "n1"}, Logger: slog.New(slog.DiscardHandler), Files: files}
			tracker := d.TrackStores(Stores{})
			tracker.Settle(raft.LogID{Term: 1, Index: 3}, c)
			files.failing = mode
			tracker.SavePosition(raft.LogID{Term: 2, Index: 4}, c)
			files.failing = ""

			tracker.SavePosition(raft.LogID{Term: 2, Index: 9}, c)

			record, err := d.loadStores()
			require.NoError(t, err)
			require.Equal(t, raft.LogID{Term: 2, Index: 9}, record.Reached.last())
		})
	}
}
