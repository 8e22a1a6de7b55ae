package logmanager_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func segmentsOf(size int64) logmanager.SegmentOptions {
	o := options()
	o.FirstSegmentBytes, o.MaxSegmentBytes = size, size
	return o
}

// round has each of n groups append one entry.
func (l *sharedLife) round(n, size int) {
	var batch []logmanager.Write
	for i := range n {
		batch = append(batch, l.next(raft.GroupID(fmt.Sprint("g", i)), size))
	}
	l.write(batch...)
}

func TestOneBusyGroupBesideIdleOnes(t *testing.T) {
	slow.Test(t)
	const segment = 2 << 20
	l := newSharedLife(t, segmentsOf(segment))
	l.round(9999, 20)
	require.NoError(t, l.restart()) // and nobody asks for the idle groups again
	for range 400 {
		l.churn(1, 60<<10)
		snapshot, _ := l.step()
		require.Empty(t, snapshot)
	}
	require.LessOrEqual(t, l.Usage().Bytes, int64(8*segment), "of 18 that were written")
	require.NoError(t, errors.Join(l.Prepare(), l.restart()))
	l.check()
}

func TestLargeGroupIsAskedToSnapshotBeforeItIsMoved(t *testing.T) {
	l := newSharedLife(t, options())
	l.write(l.next("small", 10), l.next("large", 400), l.next("larger", 400, 900, 900, 900, 900))
	for len(l.reclaim()) == 0 {
		l.churn(1, 1000)
	}
	require.Equal(t, []raft.GroupID{"larger", "large"}, l.reclaim())
	l.write(logmanager.Write{Group: "large", Compact: 1})
	require.Equal(t, []raft.GroupID{"larger"}, l.reclaim())
	for range 100 {
		l.churn(1, 1000)
		l.reclaim()
		require.LessOrEqual(t, l.Usage().Segments, 9)
	}
	l.check()

	before := l.files.Changes()
	l.step()
	require.Equal(t, before, l.files.Changes(), "an idle log is left alone")
}

func TestCrowdedLogAsksForSnapshotsAndKeepsFewFilesOpen(t *testing.T) {
	l := newSharedLife(t, options())
	l.files.UseWindowsRules()
	l.files.SetOpenFiles(40)
	l.write(l.next("small", 10))
	for range 300 {
		l.write(l.next("large", 1000))
	}
	require.Equal(t, []raft.GroupID{"large"}, l.reclaim())
	l.check()
	require.NoError(t, l.restart())
	l.check()
	l.remove("large", "")
	l.reclaim()
	require.LessOrEqual(t, l.Usage().Segments, 2)
	require.NoError(t, l.Close())
	require.Zero(t, l.files.OpenFiles())
}

func TestFullSharedLogElectsAndRecovers(t *testing.T) {
	const groups = 50
	l := newSharedLife(t, segmentsOf(64<<10))
	l.files.SetCapacity(1 << 20)
	for l.Room() > 0 {
		l.round(groups, 200)
	}
	for _, id := range l.Groups() {
		l.write(logmanager.Write{Group: id, HardState: hard(2, "p2")})
		l.write(l.next(id, 0))
	}
	asked, _ := l.step()
	require.Len(t, asked, groups)
	for _, id := range asked[1:] { // one of them does not run
		l.write(logmanager.Write{Group: id, Compact: l.model.group(id).last()})
	}
	l.reclaim()
	require.Greater(t, l.Room(), int64(200<<10))
	l.check()
}

// readCounter counts the bytes that are read from files.
type readCounter struct {
	vfs.FS
	bytes int64
}

type countedFile struct {
	vfs.File
	bytes *int64
}

func (c *readCounter) Open(name string) (vfs.File, error) {
	f, err := c.FS.Open(name)
	return countedFile{f, &c.bytes}, err
}

func (f countedFile) ReadAt(p []byte, at int64) (int, error) {
	*f.bytes += int64(len(p))
	return f.File.ReadAt(p, at)
}

func TestReadsSkipTheBytesOfOtherGroups(t *testing.T) {
	const groups, entries, frame = 100, 20, 100 + raft.MinFrame
	l := newSharedLife(t, segmentsOf(128<<10))
	for range entries {
		l.round(groups, 100)
	}
	require.NoError(t, l.Close())
	files := &readCounter{FS: l.files}
	var err error
	l.Shared, err = logmanager.OpenShared(files, "log", l.options)
	require.NoError(t, err)
	files.bytes = 0
	l.check()
	require.EqualValues(t, groups*entries*frame, files.bytes)
	require.EqualValues(t, groups*entries*frame, l.Usage().LiveBytes)

	l.write(l.next("g7", 100, 100, 100), logmanager.Write{Group: "g7", Compact: entries + 1})
	require.EqualValues(t, 2*frame, l.GroupBytes("g7"))
	stored, err := l.Load("g7")
	require.NoError(t, err)
	require.Equal(t, []logmanager.SizeMark{{Index: 21}, {Index: 23, Total: 2 * frame}}, stored.Sizes)
}

func TestIndexesAcross32Bits(t *testing.T) {
	l := newSharedLife(t, options())
	l.write(l.next("g", 0), logmanager.Write{Group: "g", Reset: raft.LogID{Term: 1, Index: 5<<32 - 3}})
	for range 4 {
		l.write(l.next("g", 30, 30))
	}
	l.check()
	l.write(logmanager.Write{Group: "g", Truncate: 5<<32 + 3, Compact: 5<<32 - 2})
	l.check()
}

func TestAdmitRefusesOneGroup(t *testing.T) {
	for name, bad := range map[string]logmanager.Write{
		"term goes back":        {HardState: hard(0, "")},
		"long vote":             {HardState: hard(1, raft.PeerID(strings.Repeat("p", 65)))},
		"gap":                   {Entries: []raft.Entry{entry(1, 5, "")}},
		"entry of the batch":    {Entries: []raft.Entry{entry(1, 3, "")}},
		"entry of a later term": {Entries: []raft.Entry{entry(2, 4, "")}},
		"entry of an old term":  {Truncate: 3, Entries: []raft.Entry{entry(0, 3, "")}},
		"entry without a kind":  {Entries: []raft.Entry{{Term: 1, Index: 4}}},
		"truncated base":        {Truncate: 2},
		"reset before the base": {Reset: raft.LogID{Term: 1, Index: 1}},
		"reset to a later term": {Reset: raft.LogID{Term: 2, Index: 9}},
		"compacted too far":     {Compact: 4},
	} {
		t.Run(name, func(t *testing.T) {
			l := newSharedLife(t, options())
			good, other := l.next("g", 1, 1, 1), l.next("other", 1)
			good.Compact, bad.Group, bad.Seq = 2, "g", 2
			after := logmanager.Write{Seq: 3, Group: "g", HardState: hard(5, "")}
			var refused []uint64
			batch := l.Admit([]logmanager.Write{good, bad, other, after},
				func(w *logmanager.Write, _ error) { refused = append(refused, w.Seq) })
			require.Equal(t, []uint64{2, 3}, refused)
			require.Equal(t, []logmanager.Write{good, other}, batch)
			l.write(batch...)
			require.ErrorContains(t, l.Write([]logmanager.Write{bad}), "refused a write of group g")
		})
	}
}

func TestTombstonesAreBounded(t *testing.T) {
	l := newSharedLife(t, segmentsOf(1<<20))
	require.ErrorContains(t, l.Remove("g", make([]byte, 64<<10+1)), "not removed")
	for i := range 34 {
		l.remove(raft.GroupID(fmt.Sprint(i)), strings.Repeat("n", 63<<10))
	}
	delete(l.removed, "0")
	delete(l.removed, "1")
	l.check()
	require.NoError(t, l.restart())
	l.check()
}

func TestReadsDuringMoves(t *testing.T) {
	l := newSharedLife(t, options())
	w := l.next("quiet", 900, 900, 900, 900, 900)
	l.write(w)
	var done atomic.Bool
	var reader sync.WaitGroup
	defer reader.Wait()
	defer done.Store(true)
	reader.Go(func() {
		for ok := true; ok && !done.Load(); {
			read, err := l.Read("quiet", 1, 5, 1<<20, nil)
			ok = assert.NoError(t, err) && assert.Equal(t, w.Entries, read)
		}
	})
	for range 100 {
		l.churn(3, 1200)
		l.reclaim()
	}
}

func TestEachVersionRefusesTheOther(t *testing.T) {
	l := newSharedLife(t, options())
	require.NoError(t, l.Close())
	requireOtherFormat(t, l.files, "log-00000001.seg", "node.NewHost")
	l.files = vfs.NewMem(source(1))
	require.NoError(t, openMem(t, l.files).Close())
	require.ErrorIs(t, l.restart(), raft.ErrFormat)
	require.ErrorContains(t, l.restart(), "node.Start")
}
