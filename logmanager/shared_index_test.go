package logmanager

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

func small(i raft.Index) []raft.Entry {
	e, _ := raft.MakeEntry(nil, 0, i, raft.EntryCommand, []byte("small"))
	return []raft.Entry{e}
}

// TestIndexOfAMemberIsSparse: it grows with the bytes of the log, and not with its writes, also
// where groups take turns.
func TestIndexOfAMemberIsSparse(t *testing.T) {
	const writes = 5000
	dir, o := t.TempDir(), SegmentOptions{Peer: "p1", FirstSegmentBytes: 256 << 10}
	s, err := OpenSegments(vfs.OS(), dir, o)
	require.NoError(t, err)
	var batch []Write
	for i := raft.Index(1); i <= writes; i++ {
		batch = append(batch, Write{Group: "a", Entries: small(i)}, Write{Group: "b", Entries: small(i)})
	}
	require.NoError(t, s.Write(batch))
	for range 2 { // as written, and as replayed
		l, segments := s.all.view("b")
		require.LessOrEqual(t, len(l.extents), int(totalSize(segments)/(64<<10))+len(segments))
		require.EqualValues(t, writes*small(1)[0].FrameBytes(), l.bytes())
		for i := raft.Index(1); i <= writes; i += 97 {
			read, err := s.Read("b", i, i, 0, nil)
			require.NoError(t, err)
			require.Equal(t, small(i), read)
		}
		require.NoError(t, s.Close())
		s, err = OpenSegments(vfs.OS(), dir, o)
		require.NoError(t, err)
	}
	require.NoError(t, s.Close())
}

// TestIndexOfAHugeLog: offsets, the number of entries and their size exceed 32 bits, while indexes
// and positions in the stream pass a multiple of 2^48.
func TestIndexOfAHugeLog(t *testing.T) {
	const size, gap, frame = 1 << 36, 1 << 33, 1 << 30
	segments := []*segment{
		{start: 3<<48 - size - 100, size: size}, {start: 3<<48 - 100, size: size},
		{start: 3<<48 + size - 100, size: size},
	}
	var l groupLog
	l.reset(raft.LogID{Index: 7<<48 - 3*gap})
	var firsts []raft.Index
	for n := range 6 {
		e := small(l.last.Index + 1)[0]
		at := segmentHead + int64(n%2)*(size-2*frame)
		l.extend(&e, place{segments[n/2], at, at + batchHead}, memberDialect.spanBytes)
		firsts = append(firsts, e.Index)
		// As if many entries had joined the extent.
		rest := frame - e.FrameBytes()
		l.extentBytes, l.added = l.extentBytes+int64(rest), l.added+uint32(rest)
		l.last.Index += gap
	}
	for n, first := range firsts {
		require.Equal(t, n, l.extentOf(first))
		require.Equal(t, n, l.extentOf(first+gap))
		require.Equal(t, n/2, l.extents[n].in(segments))
		require.Equal(t, segmentHead+int64(n%2)*(size-2*frame), l.extents[n].offset(segments[n/2]))
		require.Equal(t, n/2 == 1, l.extents[n].isIn(segments[1]))
		require.EqualValues(t, frame, l.bytesOf(n))
	}
	next := &Write{Entries: small(l.last.Index + 1)}
	require.NoError(t, (&projectedLog{base: l.base, last: l.last}).apply(next, &memberDialect))
	require.Error(t, (&projectedLog{base: l.base, last: l.last}).apply(next, &hostDialect))
	l.cut(raft.LogID{Index: firsts[5] - 1})
	require.Equal(t, int64(5*frame), l.bytes())
	require.EqualValues(t, frame, l.bytesOf(4))
}
