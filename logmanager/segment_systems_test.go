package logmanager_test

import (
	"errors"
	"log/slog"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// diskOf returns a file system, with Windows's rules for odd seeds.
func diskOf(seed uint64) *vfs.Mem {
	files := vfs.NewMem(source(seed))
	if seed%2 == 1 {
		files.UseWindowsRules()
	}
	return files
}

// TestVirusScannerOnWindows: a file that another program has open delays the log, and no more.
func TestVirusScannerOnWindows(t *testing.T) {
	files := vfs.NewMem(source(1))
	files.UseWindowsRules()
	s := openMem(t, files)
	put(t, s, 1, "one", "g")
	require.NoError(t, s.Prepare())

	scanner, err := files.OpenRead("log/log-00000002.new")
	require.NoError(t, err)
	large := entry(2, 2, strings.Repeat("x", 2000))
	batch := []logmanager.Write{{Group: "g", Entries: []raft.Entry{large}, Compact: 1}}
	require.ErrorIs(t, s.Write(batch), logmanager.ErrAgain)
	require.NoError(t, scanner.Close())
	require.NoError(t, s.Write(batch))

	scanner, err = files.OpenRead("log/log-00000001.seg")
	require.NoError(t, err)
	require.ErrorIs(t, s.Prepare(), vfs.ErrFileOpen)
	require.NoError(t, scanner.Close())
	require.NoError(t, s.Prepare())
	require.NotContains(t, segmentFiles(t, files), "log-00000001.seg")

	require.NoError(t, s.Close())
	require.Zero(t, files.OpenFiles())
	require.Equal(t, raft.Index(2), lastIndex(t, openMem(t, files), "g"))
}

type sizeless struct{ vfs.FS }

func (sizeless) Free(string) (int64, error) { return 0, errors.ErrUnsupported }

func TestRoomIsUnknownWithoutASize(t *testing.T) {
	s := openMem(t, sizeless{vfs.NewMem(source(1))})
	put(t, s, 1, strings.Repeat("x", 10_000), "g")
	require.Equal(t, int64(math.MaxInt64), s.Room())
}

func TestUnknownFilesAreIgnoredWithAWarning(t *testing.T) {
	files := vfs.NewMem(source(1))
	require.NoError(t, files.MkdirAll("log/lost+found"))
	var logged strings.Builder
	o := options()
	o.Logger = slog.New(slog.NewTextHandler(&logged, nil))
	run := func(index raft.Index) {
		s, err := logmanager.OpenSegments(files, "log", o)
		require.NoError(t, err)
		put(t, s, index, "x", "g")
		require.NoError(t, s.Prepare())
		require.NoError(t, s.Close())
	}
	run(1)
	run(2)
	require.Empty(t, logged.String())

	others := []string{"._log-00000001.seg", "log-00000001 copy.seg", "log-notes.new", "log-9.old"}
	for _, name := range others {
		_, err := files.Create("log/" + name)
		require.NoError(t, err)
	}
	require.NoError(t, files.MkdirAll("log/log-archive.new/inner"))
	run(3)
	require.Contains(t, logged.String(), "count=5 first=._log-00000001.seg")
	names, err := files.List("log")
	require.NoError(t, err)
	require.Subset(t, names, others)
}
