package systems

import (
	"io"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/test/internal/namespace"
)

const holeMiB = 24

func freeMiB(t *testing.T, disk string) int64 {
	free, err := vfs.OS().Free(disk)
	require.NoError(t, err)
	return free >> 20
}

func leaveFree(t *testing.T, disk string, mebibytes int64) {
	fill(t, disk)
	info, err := os.Stat(disk + "/other")
	require.NoError(t, err)
	require.NoError(t, os.Truncate(disk+"/other", info.Size()-mebibytes<<20))
	namespace.Prepare(t, disk, "sync -f .")
}

type logStore interface {
	logmanager.Store
	io.Closer
}

// On ext4, an allocation that fails keeps the space that it has got.
func TestLongHolesLeaveRoomForASnapshot(t *testing.T) {
	logs := map[string]func(dir string) (logStore, error){
		"segments": func(dir string) (logStore, error) {
			return logmanager.OpenDir(dir, logmanager.SegmentOptions{Peer: "n1", FirstSegmentBytes: (holeMiB + 2) << 20})
		},
		"bbolt": func(dir string) (logStore, error) { return boltlog.Open(dir+"/log.db", boltlog.Options{Peer: "n1"}) },
	}
	isolated(t, []string{"segments", "bbolt"}, func(t *testing.T, kind string) {
		source, disk := t.TempDir(), mount(t, "ext4", 128)
		s, err := logs[kind](source)
		require.NoError(t, err)
		w := logmanager.Write{Group: "g", HardState: &raft.HardState{Term: 1}}
		for i := range raft.Index(16 * holeMiB) {
			w.Entries = append(w.Entries, raft.Entry{Term: 1, Index: i + 1, Kind: raft.EntryCommand, Data: make([]byte, 64<<10)})
		}
		require.NoError(t, s.Write([]logmanager.Write{w}))
		require.NoError(t, s.Close())
		namespace.Prepare(t, source, "rm -f *.new; cp -a --sparse=always . "+disk+"/log")

		// taken opens the log beside that much free space, and returns how much of that space the log's first file takes.
		taken := func(free int64) int64 {
			leaveFree(t, disk, free)
			before := freeMiB(t, disk)
			s, err := logs[kind](disk + "/log")
			require.NoError(t, err)
			_, err = s.Load("g")
			require.NoError(t, err)
			require.NoError(t, s.Write([]logmanager.Write{{Group: "g", HardState: &raft.HardState{Term: raft.Term(free)}}}))
			require.NoError(t, s.Close())
			namespace.Prepare(t, disk, "rm -f log/*.new; sync -f .")
			return before - freeMiB(t, disk)
		}
		require.Less(t, taken(holeMiB/2), int64(3), "the holes don't fit")
		require.Less(t, taken(holeMiB+2), int64(3), "the holes would leave too little")
		require.Greater(t, taken(3*holeMiB), int64(holeMiB*3/4), "there is room for the holes")
	})
}
