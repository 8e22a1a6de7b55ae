package logmanager_test

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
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

// reusingLife returns a log that has just begun to overwrite an old segment.
func reusingLife(t *testing.T, o logmanager.SegmentOptions) *sharedLife {
	l := newSharedLife(t, o)
	l.files.UseDirectWrites(1024)
	for range 6 {
		l.churn(1, 3000)
		l.reclaim()
	}
	l.churn(1, 600)
	return l
}

func TestReusedFileIsNotReportedAsTornWrite(t *testing.T) {
	var said bytes.Buffer
	o := segmentsOf(4096)
	o.Logger = slog.New(slog.NewTextHandler(&said, nil))
	l := reusingLife(t, o)
	last := l.segmentNames()[len(l.segmentNames())-1]
	torn := l.files.Clone()
	require.NoError(t, l.restart())
	l.check()
	require.Empty(t, said.String())

	l.files = torn
	require.NoError(t, l.files.FlipBit("log/"+last, 1000, 0))
	require.NoError(t, l.restart())
	require.Contains(t, said.String(), "removed the last write")
}

// TestKillWhileOldBytesAreCleared: the next process sees zeros that are not durable. If the segment
// has no batch, recovery has nothing to write again, and so syncs nothing.
func TestKillWhileOldBytesAreCleared(t *testing.T) {
	for first, written := 0, false; !written; first++ {
		l := reusingLife(t, segmentsOf(4096))
		open := func() (err error) {
			l.Shared, err = logmanager.OpenShared(l.files, "log", l.options)
			return err
		}
		l.reclaim()
		l.files.StopAfter(first)
		written = l.Write([]logmanager.Write{l.next("a", 2900)}) == nil // it begins a reused segment
		begun := l.files
		begun.Kill()
		for second, opened := 0, false; !opened; second++ {
			l.files = begun.Clone()
			l.files.StopAfter(second)
			opened = open() == nil // it clears the old bytes
			l.files.Kill()
			require.NoError(t, open())
			large := l.next("busy", 5000) // all of it goes into the next segment
			require.NoError(t, l.Write([]logmanager.Write{large}))
			require.NoError(t, l.restart(), "kills after %d and %d steps", first, second)
			stored, err := l.Load("busy")
			require.NoError(t, err)
			require.Equal(t, large.Entries[0].ID(), stored.Last)
		}
	}
}

func TestGoldenReusedSegment(t *testing.T) {
	l := reusingLife(t, segmentsOf(4096))
	l.openGolden("testdata/v2-reused")
	l.write(l.next("busy", 10))
	l.check()
	require.NoError(t, l.Close())
}

func TestWhenFilesAreReused(t *testing.T) {
	creates := func(l *sharedLife) bool {
		before := l.files.Count(vfs.OpCreate)
		l.reclaim()
		return l.files.Count(vfs.OpCreate) > before
	}
	o := segmentsOf(4096)
	require.False(t, creates(reusingLife(t, o)))

	l := reusingLife(t, options())
	l.files.SetSpace(4096)
	require.True(t, creates(l), "a smaller one, when space is short")

	o.Salt = 0
	require.True(t, creates(reusingLife(t, o)), "without a salt, a command could pass for a batch")
}

func TestDirectWriteFails(t *testing.T) {
	for _, refusal := range []error{errors.ErrUnsupported, vfs.ErrNoSpace} {
		l := reusingLife(t, segmentsOf(4096))
		l.files.Fail(vfs.OpWrite, 1, refusal)
		for range 5 {
			l.write(l.next("g", 900))
		}
		require.NoError(t, l.restart())
		l.check()
	}
	l, broken := reusingLife(t, segmentsOf(4096)), errors.New("I/O error")
	l.files.Fail(vfs.OpSyncData, 1, broken)
	require.ErrorIs(t, l.Write([]logmanager.Write{l.next("g", 1)}), broken)
	require.ErrorIs(t, l.Write(nil), broken, "it is final")
}

// countingDirect counts the zeros that are written to spares past the page cache, or refuses them.
type countingDirect struct {
	*vfs.Mem
	zeros   int64
	refusal error
}

type countedSpare struct {
	vfs.DirectFile
	files *countingDirect
}

func (c *countingDirect) OpenDirect(name string) (vfs.DirectFile, error) {
	f, err := c.Mem.OpenDirect(name)
	if err == nil && strings.HasSuffix(name, ".new") {
		f = countedSpare{f, c}
	}
	return f, err
}

func (c countedSpare) WriteBlocks(offset, size int64, data []byte) error {
	if c.files.refusal != nil {
		return c.files.refusal
	}
	c.files.zeros += size
	return c.DirectFile.WriteBlocks(offset, size, data)
}

func TestSpareIsFilledPastThePageCache(t *testing.T) {
	const part, rest = 512 << 10, 512 // the first part follows the head; the rest is no whole block
	broken := errors.New("I/O error")
	for _, c := range []struct {
		refusal, reported error
		direct            int64
	}{
		{direct: 3 * part},
		{refusal: errors.ErrUnsupported},
		{refusal: vfs.ErrNoSpace},
		{refusal: broken, reported: broken},
	} {
		files := &countingDirect{Mem: vfs.NewMem(source(1)), refusal: c.refusal}
		files.UseDirectWrites(1024)
		o := segmentsOf(4*part + rest)
		s, err := logmanager.OpenSegments(files, "log", o)
		require.NoError(t, err)
		open := files.OpenFiles()
		require.ErrorIs(t, s.Prepare(), c.reported)
		require.Equal(t, c.direct, files.zeros)
		require.LessOrEqual(t, files.OpenFiles(), open+1, "the spare, once")

		entries := []raft.Entry{
			entry(0, 1, strings.Repeat("x", 3*part)), entry(0, 2, strings.Repeat("y", 3*part)),
		}
		for i := range entries { // the second one begins the next segment
			require.NoError(t, s.Write([]logmanager.Write{{Group: "g", Entries: entries[i : i+1]}}))
		}
		files.Crash(vfs.KeepNone)
		s, err = logmanager.OpenSegments(files, "log", o)
		require.NoError(t, err)
		read, err := s.Read("g", 1, 2, 8*part, nil)
		require.NoError(t, err)
		require.True(t, slices.EqualFunc(entries, read, same))
		require.NoError(t, s.Close())
	}
}

// TestOverwritesOnDisk: while a reader keeps the end of the log in the page cache, each write can
// be read at once. A closed log has no old bytes left.
func TestOverwritesOnDisk(t *testing.T) {
	slow.Test(t)
	dir, o := t.TempDir(), segmentsOf(2<<20)
	s, err := logmanager.OpenSegments(vfs.OS(), dir, o)
	require.NoError(t, err)
	var last atomic.Uint64
	var done atomic.Bool
	var reader sync.WaitGroup
	stop := func() { done.Store(true); reader.Wait() }
	defer stop()
	reader.Go(func() {
		for ok := true; ok && !done.Load(); {
			_, err := s.Read("g", raft.Index(last.Load()), raft.Index(last.Load()), 1, nil)
			ok = errors.Is(err, raft.ErrCompacted) || assert.NoError(t, err)
		}
	})
	for _, large := range []int{1900 << 10, 900 << 10, 1900 << 10, 1900 << 10, 1900 << 10, 300 << 10} {
		for _, size := range []int{large, 1, 100, 5000, 100, 20_000} {
			i := raft.Index(last.Load() + 1)
			one := []raft.Entry{entry(0, i, strings.Repeat("x", size))}
			require.NoError(t, s.Write([]logmanager.Write{{Group: "g", Entries: one, Compact: i - 1}}))
			last.Add(1)
			read, err := s.Read("g", i, i, 1, nil)
			require.NoError(t, err)
			require.True(t, same(one[0], read[0]))
		}
		require.NoError(t, s.Prepare())
	}
	stop()
	require.NoError(t, s.Close())
	data, err := os.ReadFile(filepath.Join(dir, "log-00000006.seg"))
	require.NoError(t, err)
	require.Less(t, len(bytes.TrimRight(data, "\x00")), 400<<10)
	require.NotEmpty(t, scanned(t, dir))
}
