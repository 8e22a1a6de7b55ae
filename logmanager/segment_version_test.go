package logmanager_test

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// requireOtherFormat also checks that the data is not dropped, as damage is if a snapshot covers
// it.
func requireOtherFormat(t *testing.T, files vfs.FS, name, advice string) {
	t.Helper()
	o := options()
	o.Covered = func(raft.GroupID) raft.Index { return 1000 }
	_, err := logmanager.OpenSegments(files, "log", o)
	require.ErrorIs(t, err, raft.ErrFormat)
	require.ErrorContains(t, err, name)
	require.ErrorContains(t, err, advice)
	require.NotContains(t, err.Error(), "corrupt")
}

func TestRecordsOfALaterRelease(t *testing.T) {
	// An entry, the first record that only the log of a Host has, and one that no log has.
	for _, kind := range []byte{15, 22, 100} {
		files, o := vfs.NewMem(source(1)), options()
		o.Salt = 0 // FixBatches knows of none
		s, err := logmanager.OpenSegments(files, "log", o)
		require.NoError(t, err)
		put(t, s, 1, "one", "g")
		put(t, s, 2, "two", "g")
		put(t, s, 3, strings.Repeat("x", 2000), "g")
		require.NoError(t, s.Close())

		f, err := files.Open("log/log-00000001.seg")
		require.NoError(t, err)
		batches := make([]byte, 1024)
		_, err = f.ReadAt(batches, 512)
		require.NoError(t, err)
		two := entry(2, 2, "two")
		batches[bytes.Index(batches, two.AppendFrame(nil))+8] = kind
		logmanager.FixBatches(batches, 3)
		_, err = f.WriteAt(batches, 512)
		require.NoError(t, err)
		requireOtherFormat(t, files, "log-00000001.seg", "run the newer program")
	}
}

func TestFilesOfAnotherVersion(t *testing.T) {
	for _, c := range []struct {
		name    string
		summed  int // bytes under the checksum
		version uint32
		advice  string
	}{
		{"log-00000001.seg", 12, 3, "run the newer program"},
		{"log-00000001.seg", 12, 0, "older than any release"},
		{"WATERMARK", 40, 2, "run the newer program"},
	} {
		files := vfs.NewMem(source(1))
		require.NoError(t, openMem(t, files).Close())
		f, err := files.Open("log/" + c.name)
		require.NoError(t, err)
		head := make([]byte, 40)
		_, err = f.ReadAt(head, 0)
		require.NoError(t, err)
		binary.LittleEndian.PutUint32(head[8:], c.version)
		clear(head[12:16])
		binary.LittleEndian.PutUint32(head[12:], raft.Checksum(head[:c.summed]))
		_, err = f.WriteAt(head, 0)
		require.NoError(t, err)
		requireOtherFormat(t, files, c.name, c.advice)
	}
}
