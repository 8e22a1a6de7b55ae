package logmanager_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// newBlocks counts the direct writes of one file that reach blocks which none has written before.
type newBlocks struct {
	*vfs.Mem
	reached, writes, largest int64
}

type newBlocksFile struct {
	vfs.DirectFile
	counts *newBlocks
}

func (n *newBlocks) OpenDirect(name string) (vfs.DirectFile, error) {
	f, err := n.Mem.OpenDirect(name)
	return newBlocksFile{f, n}, err
}

func (f newBlocksFile) WriteBlocks(offset, size int64, data []byte) error {
	if n := f.counts; offset+size > n.reached {
		n.reached, n.writes, n.largest = offset+size, n.writes+1, max(n.largest, size)
	}
	return f.DirectFile.WriteBlocks(offset, size, data)
}

func TestFewAppendsOfAYoungLogReachNewBlocks(t *testing.T) {
	const appends = 24
	for _, c := range []struct{ bytes, writes, largest int64 }{
		{1 << 10, 1, 200 << 10},
		{16 << 10, 1, 420 << 10},
		{127 << 10, 4, 1 << 20},
		{128 << 10, appends, 136 << 10},
	} {
		files := &newBlocks{Mem: vfs.NewMem(source(1))}
		files.UseDirectWrites(4096)
		s, err := logmanager.OpenSegments(files, "log", segmentsOf(4<<20))
		require.NoError(t, err)
		for i := range raft.Index(appends) {
			e := entry(0, i+1, strings.Repeat("x", int(c.bytes)))
			require.NoError(t, s.Write([]logmanager.Write{{Group: "g", Entries: []raft.Entry{e}}}))
		}
		require.Equal(t, c.writes, files.writes, c.bytes)
		require.LessOrEqual(t, files.largest, c.largest)
		require.NoError(t, s.Close())
	}
}
