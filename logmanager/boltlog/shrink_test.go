package boltlog

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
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

// modelled is a store, and what it has acknowledged.
type modelled struct {
	*Store
	t    *testing.T
	logs map[raft.GroupID]*modelLog
}

type modelLog struct {
	hard    raft.HardState
	base    raft.Index
	entries []raft.Entry
}

func (l *modelLog) last() raft.Index { return l.base + raft.Index(len(l.entries)) }

func openModelled(t *testing.T, path string) *modelled {
	s, err := Open(path, owner)
	require.NoError(t, err)
	m := &modelled{Store: s, t: t, logs: map[raft.GroupID]*modelLog{}}
	t.Cleanup(func() { require.NoError(t, m.Close()) })
	return m
}

// afterBurst returns a store whose file is mostly free, and has entries at both ends.
func afterBurst(t *testing.T, path string) *modelled {
	m := openModelled(t, path)
	m.append("quiet", 3, 100)
	m.append("g", 800, 16<<10)
	m.append("late", 300, 100)
	m.compact("g", 200)
	return m
}

func (m *modelled) log(group raft.GroupID) *modelLog {
	if m.logs[group] == nil {
		m.logs[group] = &modelLog{}
	}
	return m.logs[group]
}

// write executes w with a new term as the hard state, so that a lost transaction is always noticed.
func (m *modelled) write(w logmanager.Write) {
	l := m.log(w.Group)
	l.hard.Term++
	w.HardState = &l.hard
	require.NoError(m.t, m.Write([]logmanager.Write{w}))
}

func (m *modelled) append(group raft.GroupID, count, size int) {
	l := m.log(group)
	for range count {
		index := l.last() + 1
		e, _ := raft.MakeEntry(nil, 1, index, raft.EntryCommand, bytes.Repeat([]byte{byte(index) + byte(l.hard.Term)}, size))
		l.entries = append(l.entries, e)
	}
	m.write(logmanager.Write{Group: group, Entries: l.entries[len(l.entries)-count:]})
}

func (m *modelled) compact(group raft.GroupID, keep int) {
	l := m.log(group)
	drop := max(len(l.entries)-keep, 0)
	l.base, l.entries = l.base+raft.Index(drop), l.entries[drop:]
	m.write(logmanager.Write{Group: group, Compact: l.base})
}

// verify requires that s has all that the model's store has acknowledged.
func (m *modelled) verify(s *Store) {
	for group, l := range m.logs {
		stored, err := s.Load(group)
		require.NoError(m.t, err)
		require.Equal(m.t, l.hard, stored.HardState)
		require.Equal(m.t, l.base, stored.Base.Index)
		entries, err := s.Read(group, l.base+1, l.last()+1, 1<<30, nil)
		require.NoError(m.t, err)
		require.True(m.t, slices.EqualFunc(l.entries, entries, func(a, b raft.Entry) bool {
			return a.ID() == b.ID() && bytes.Equal(a.Data, b.Data)
		}), "the entries of group %s differ", group)
	}
}

// verifyImage opens a file with this content, as a member does after a crash.
func (m *modelled) verifyImage(content []byte) {
	path := filepath.Join(m.t.TempDir(), "image")
	require.NoError(m.t, os.WriteFile(path, content, 0o600))
	s, err := Open(path, owner)
	require.NoError(m.t, err)
	m.verify(s)
	require.NoError(m.t, errors.Join(s.Close(), os.Remove(path)))
}

// idle lets so many seconds pass without a write.
func (m *modelled) idle(seconds int) {
	for range seconds {
		require.NoError(m.t, m.Check())
	}
}

// idleUntilCut returns when the next step is the cut.
func (m *modelled) idleUntilCut() {
	for seconds := 0; !m.shrinking.moving || len(m.shrinking.unmoved) > 0; seconds++ {
		require.Less(m.t, seconds, 2*shrinkAfter, "no cut is due")
		m.idle(1)
	}
}

func (m *modelled) requireShrunk() {
	free := m.used - m.liveBytes()
	require.Less(m.t, free, max(minFree, m.liveBytes()), "bytes in free pages")
	info, err := os.Stat(m.path)
	require.NoError(m.t, err)
	if canTruncateMapped {
		// bbolt extends its file in steps, which take no disk space.
		require.LessOrEqual(m.t, info.Size(), m.used+m.wantedReserve()+reserveStep+int64(m.db.AllocSize))
	}
	require.GreaterOrEqual(m.t, m.reserved, m.used+m.wantedReserve())
	require.LessOrEqual(m.t, m.reserved, info.Size())
}

func (m *modelled) liveBytes() int64 {
	stats := m.db.Stats()
	return m.used - int64((stats.FreePageN+stats.PendingPageN)*os.Getpagesize())
}

func tempLog(t *testing.T) string { return filepath.Join(t.TempDir(), "log.db") }

func TestIdleLogReturnsItsSpace(t *testing.T) {
	slow.Test(t)
	for _, size := range []int{1000, 16 << 10, 1 << 20} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			m := openModelled(t, tempLog(t))
			m.append("g", 48<<20/size, size)
			m.compact("g", 3<<20/size)

			m.idle(shrinkAfter + 20)

			m.requireShrunk()
			require.Less(t, m.used, int64(12<<20))
			m.verify(m.Store)
			m.verifyImage(contentOf(t, m.path))
		})
	}
}

func TestWritesAreAsSmallAfterABurstAsBefore(t *testing.T) {
	slow.Test(t)
	m := openModelled(t, tempLog(t))
	bytesPerWrite := func() int64 {
		before := m.db.Stats()
		m.append("g", 1, 100)
		after := m.db.Stats()
		return after.TxStats.GetPageAlloc() - before.TxStats.GetPageAlloc()
	}
	m.append("g", 1000, 100)
	before := bytesPerWrite()
	m.append("g", 2000, 16<<10)
	m.append("g", 1000, 100)
	m.compact("g", 1000)
	require.Greater(t, bytesPerWrite(), 3*before)

	for range shrinkAfter + 10 {
		m.append("g", 1, 100)
	}

	require.LessOrEqual(t, bytesPerWrite(), before+int64(os.Getpagesize()))
	m.requireShrunk()
	m.verify(m.Store)
}

func TestLogThatRefillsItsPagesKeepsThem(t *testing.T) {
	slow.Test(t)
	m := afterBurst(t, tempLog(t))
	for range 3 {
		m.idle(shrinkAfter / 2)
		require.False(t, m.shrinking.moving)
		require.Greater(t, m.used, int64(800*16<<10))
		m.append("g", 600, 16<<10)
		m.compact("g", 200)
	}
}

func TestKillAfterEachStepOfShrinking(t *testing.T) {
	slow.Test(t)
	m := afterBurst(t, tempLog(t))
	before := m.used
	m.idle(shrinkAfter - 2)
	for range 12 {
		m.idle(1)
		m.verifyImage(contentOf(t, m.path))
	}
	require.Less(t, m.used, before/2)
	m.requireShrunk()
}

func TestRestartBeforeTheTrimReturnsTheSpace(t *testing.T) {
	slow.Test(t)
	m := openModelled(t, tempLog(t))
	m.append("g", 3000, 16<<10)
	m.compact("g", 10)
	m.idleUntilCut()
	m.idle(1)
	require.NoError(t, m.Close())

	restarted := openModelled(t, m.path)
	restarted.logs = m.logs
	restarted.append("g", 1, 100)
	restarted.idle(5)

	restarted.requireShrunk()
	restarted.verify(restarted.Store)
}

// Writes of every kind, to several groups, meet every stage of shrinking, while readers go on.
func TestShrinkingBesideWritesAndReads(t *testing.T) {
	slow.Test(t)
	m := afterBurst(t, tempLog(t))
	m.append("read", 50, 1000)
	want := slices.Clone(m.log("read").entries)
	var over atomic.Bool
	var readers sync.WaitGroup
	defer readers.Wait()
	defer over.Store(true)
	readers.Go(func() {
		for !over.Load() {
			got, err := m.Read("read", 1, 50, 1<<30, nil)
			if !assert.NoError(t, err) || !assert.Len(t, got, 50) || !assert.Equal(t, want[49].Data, got[49].Data) {
				return
			}
		}
	})

	groups := slices.DeleteFunc(slices.Sorted(maps.Keys(m.logs)), func(g raft.GroupID) bool { return g == "read" })
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 0))
		m.append("g", 1200, 16<<10)
		m.compact("g", r.IntN(300))
		before := m.used
		m.idle(shrinkAfter - 5)
		for range 30 {
			group := groups[r.IntN(len(groups))]
			switch l := m.log(group); r.IntN(8) {
			case 0:
				l.entries = l.entries[:r.IntN(len(l.entries)+1)]
				m.write(logmanager.Write{Group: group, Truncate: l.last() + 1})
			case 1:
				m.compact(group, r.IntN(200))
			case 2:
				l.base, l.entries = l.last()+7, nil
				m.write(logmanager.Write{Group: group, Reset: raft.LogID{Term: 1, Index: l.base}})
			default:
				m.append(group, 1+r.IntN(5), r.IntN(20_000))
			}
		}
		// While a read transaction lasts, bbolt does not reuse the pages that were freed since it began. A reader that the
		// scheduler delays can so push the moved entries to the end of the file. The store then tries again after a write.
		for attempt := 0; m.used >= before; attempt++ {
			require.Less(t, attempt, 10, "the file does not shrink with seed %d", seed)
			m.append("g", 1, 100)
			m.idle(shrinkAfter + 30)
		}
		m.verify(m.Store)
		m.verifyImage(contentOf(t, m.path))
	}
}

func TestCheckOfAnUnwrittenStoreChangesNothing(t *testing.T) {
	slow.Test(t)
	m := afterBurst(t, tempLog(t))
	require.NoError(t, m.Close())
	m = openModelled(t, m.path)
	before := contentOf(t, m.path)
	m.idle(2 * shrinkAfter)
	require.True(t, bytes.Equal(before, contentOf(t, m.path)))
}

// fullDisk is a file system that reports no free space.
type fullDisk struct{ vfs.FS }

func (fullDisk) Free(string) (int64, error) { return 0, nil }

// A member without room accepts no command, so no write would correct the estimate.
func TestFreePagesCountAsRoomAfterACut(t *testing.T) {
	m := afterBurst(t, tempLog(t))
	if vfs.WhyCopied(m.f) != "" {
		t.Skip("free pages are no room on a copy-on-write file system")
	}
	m.files = fullDisk{m.files}
	before := m.Room()

	// Without a move, entries at the end of the file keep the free pages in it.
	require.NoError(t, m.cut())

	require.Greater(t, m.Room(), before/2)
}

// The interfaces reserve these methods for the goroutine that writes, but a program's health probe may call them too.
func TestProbeRunsBesideWrites(t *testing.T) {
	slow.Test(t)
	m := afterBurst(t, filepath.Join(t.TempDir(), "log.db"))
	before, compacted := m.used, m.log("g").base
	var isOver atomic.Bool
	var probe sync.WaitGroup
	probe.Go(func() {
		for !isOver.Load() && assert.NoError(t, m.Check()) {
			assert.Positive(t, m.Room())
			m.Compact("g", compacted)
		}
	})
	stopProbe := func() { isOver.Store(true); probe.Wait() }
	defer stopProbe()

	for range shrinkAfter + 50 {
		m.append("late", 1, 100)
	}

	stopProbe()
	require.Less(t, m.used, before/2, "the file has shrunk")
	m.verify(m.Store)
}
