package pebblestate

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

func inject(fs vfs.FS, f func(errorfs.Op) error) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(f))
}

func isWrite(op errorfs.Op) bool {
	return op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose
}

// writer commits numbered batches. All of them overlap, so they cause compactions, and each depends on its number alone.
type writer struct {
	// begun is the number of the last batch that may have been committed.
	begun  int
	synced atomic.Int64
}

// batchOf returns the keys that a batch sets, and the prefix of those that it deletes first, if any.
func batchOf(n int) (set map[string]string, dropped string) {
	r := seeded(n)
	set = map[string]string{"number": strconv.Itoa(n)}
	for range 30 {
		set[fmt.Sprintf("%d/%02d", r.IntN(4), r.IntN(50))] = fmt.Sprintf("%d-%x%x%x", n, r.Uint64(), r.Uint64(), r.Uint64())
	}
	if n%5 == 0 {
		dropped = strconv.Itoa(r.IntN(4))
	}
	return set, dropped
}

func (w *writer) commit(s kv.Store) error {
	w.begun++
	set, dropped := batchOf(w.begun)
	b := s.NewBatch()
	if dropped != "" {
		b.DeleteRange([]byte(dropped), []byte(dropped+"~"))
	}
	for key, value := range set {
		b.Set([]byte(key), []byte(value))
	}
	return b.Commit()
}

func (w *writer) checkpoint(s kv.Store) error {
	if err := w.commit(s); err != nil {
		return err
	}
	if err := s.Sync(); err != nil {
		return err
	}
	w.synced.Store(int64(w.begun))
	return nil
}

// run commits two batches for each Sync, and lets the background work finish in between. It needs a bubble.
func (w *writer) run(s kv.Store, syncs int) error {
	for range syncs {
		if err := w.commit(s); err != nil {
			return err
		}
		if err := w.checkpoint(s); err != nil {
			return err
		}
		synctest.Wait()
	}
	return nil
}

func contentAfter(batches int) (all []string) {
	state := map[string]string{}
	for n := 1; n <= batches; n++ {
		set, dropped := batchOf(n)
		for key := range state {
			if dropped != "" && strings.HasPrefix(key, dropped) {
				delete(state, key)
			}
		}
		for key, value := range set {
			state[key] = value
		}
	}
	for key, value := range state {
		all = append(all, fmt.Sprintf("%q=%s", key, value))
	}
	slices.Sort(all)
	return all
}

// requirePrefix checks that r holds exactly the first n batches, for an n from least to most, and returns n.
func requirePrefix(t *testing.T, r kv.Reader, least, most int) int {
	t.Helper()
	value, _, err := r.Get([]byte("number"))
	require.NoError(t, err)
	n, _ := strconv.Atoi(string(value))
	require.GreaterOrEqual(t, n, least, "a synced batch is lost")
	require.LessOrEqual(t, n, most)
	require.Equal(t, contentAfter(n), content(t, r))
	return n
}

// reopen checks the store in fs, and lets the writer continue from the batches that have survived.
func (w *writer) reopen(t *testing.T, fs vfs.FS) kv.Store {
	t.Helper()
	s := open(t, fs)
	w.begun = requirePrefix(t, s, int(w.synced.Load()), w.begun)
	// What a store shows when it is opened is durable.
	w.synced.Store(int64(w.begun))
	return s
}

func cutPower(fs *vfs.MemFS, r *rand.Rand) *vfs.MemFS {
	return fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: r.IntN(3) * 50, RNG: r})
}

func TestPowerCutAtEachWriteKeepsAPrefix(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		type cut struct {
			fs     *vfs.MemFS
			synced int
		}
		var (
			mu   sync.Mutex
			cuts []cut
			w    writer
		)
		mem, r := vfs.NewCrashableMem(), seeded(1)
		fs := inject(mem, func(op errorfs.Op) error {
			if isWrite(op) {
				mu.Lock()
				defer mu.Unlock()
				synced := int(w.synced.Load())
				cuts = append(cuts, cut{cutPower(mem, r), synced})
			}
			return nil
		})
		for range 3 {
			s := w.reopen(t, fs)
			require.NoError(t, w.run(s, 4))
			require.NoError(t, s.Close())
		}

		require.Greater(t, len(cuts), 200)
		for _, c := range cuts {
			s := open(t, c.fs)
			requirePrefix(t, s, c.synced, w.begun)
			require.NoError(t, s.Close())
		}
	})
}

func TestFailureOfEachWriteStopsTheStoreLikeAPowerCut(t *testing.T) {
	slow.Test(t)
	for n, wasInjected := 1, true; wasInjected && !t.Failed(); n++ {
		t.Run(fmt.Sprint("write=", n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { wasInjected = failWrite(t, n) })
		})
		// The limit ends the loop when -run skips the subtest that would.
		wasInjected = wasInjected && n < 1000
	}
}

// failWrite fails the n-th write of two lives of a store, and reports whether there were that many.
func failWrite(t *testing.T, n int) bool {
	var (
		writes   atomic.Int64
		reported atomic.Bool
		w        writer
	)
	mem := vfs.NewCrashableMem()
	fs := inject(mem, func(op errorfs.Op) error {
		if isWrite(op) && writes.Add(1) == int64(n) {
			return syscall.EIO
		}
		return nil
	})
	options := kv.Options{Dir: testDir, Logger: quiet, Failed: func(error) { reported.Store(true) }}
	for life := 0; life < 2 && writes.Load() < int64(n); life++ {
		s, err := engineOn(fs).OpenStore(t.Context(), options)
		if err != nil {
			require.ErrorIs(t, err, syscall.EIO)
			require.NotErrorIs(t, err, raft.ErrCorrupt)
			break
		}
		view := s.View()
		err = w.run(s, 3)
		time.Sleep(time.Minute)
		if writes.Load() >= int64(n) {
			require.True(t, reported.Load())
			requireStopped(t, s, view, syscall.EIO)
		} else {
			require.NoError(t, err)
		}
		view.Close()
		require.NoError(t, s.Close())
	}

	// The next process finds what the failed one has left, and the power may fail while that is running.
	s := w.reopen(t, mem)
	afterCut := cutPower(mem, seeded(n))
	require.NoError(t, s.Close())
	s = w.reopen(t, afterCut)
	require.NoError(t, w.checkpoint(s))
	require.NoError(t, s.Close())
	return writes.Load() >= int64(n)
}

func requireStopped(t *testing.T, s kv.Store, view kv.View, cause error) {
	t.Helper()
	for _, r := range []kv.Reader{s, view} {
		_, _, err := r.Get([]byte("number"))
		require.ErrorIs(t, err, cause)
		_, err = entries(r, nil, []byte("z"), false)
		require.ErrorIs(t, err, cause)
	}
	require.ErrorIs(t, new(writer).commit(s), cause)
	require.ErrorIs(t, s.Sync(), cause)
	_, err := s.TempFile()
	require.ErrorIs(t, err, cause)
}

func TestFailedWriteEndsAScanThatIsUnderWay(t *testing.T) {
	var isBroken atomic.Bool
	s := open(t, inject(vfs.NewMem(), func(op errorfs.Op) error {
		if isWrite(op) && isBroken.Load() {
			return syscall.EROFS
		}
		return nil
	}))
	var w writer
	require.NoError(t, w.checkpoint(s))
	it := s.Scan(nil, []byte("z"), false)
	_, _, ok := it.Next()
	require.True(t, ok)

	isBroken.Store(true)
	require.ErrorIs(t, w.checkpoint(s), syscall.EROFS)

	_, _, ok = it.Next()
	require.False(t, ok)
	require.ErrorIs(t, it.Close(), syscall.EROFS)
	require.NoError(t, s.Close())
}

func needsRoom(op errorfs.Op) bool {
	kinds := []errorfs.OpKind{errorfs.OpCreate, errorfs.OpFileWrite, errorfs.OpRename, errorfs.OpMkdirAll, errorfs.OpLock}
	return slices.Contains(kinds, op.Kind)
}

func TestDiskFillsUpAtEachWrite(t *testing.T) {
	slow.Test(t)
	for n, wasFull := 1, true; wasFull && !t.Failed(); n++ {
		for _, getsRoom := range []bool{true, false} {
			t.Run(fmt.Sprint("write=", n, ",room=", getsRoom), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { wasFull = fillDisk(t, n, getsRoom) })
			})
		}
		wasFull = wasFull && n < 1000
	}
}

// fillDisk fills the disk at the n-th write. Later, either the disk gets room or the store's context ends.
func fillDisk(t *testing.T, n int, getsRoom bool) (wasFull bool) {
	var (
		writes  atomic.Int64
		hasRoom atomic.Bool
		w       writer
	)
	mem := vfs.NewMem()
	fs := inject(mem, func(op errorfs.Op) error {
		if needsRoom(op) && writes.Add(1) >= int64(n) && !hasRoom.Load() {
			return []error{syscall.ENOSPC, syscall.EDQUOT}[n%2]
		}
		return nil
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	opened, done := make(chan kv.Store, 1), make(chan error, 1)
	go func() {
		s, err := engineOn(fs).OpenStore(ctx, kv.Options{Dir: testDir, Logger: quiet})
		if err == nil {
			opened <- s
		}
		for i := 0; i < 6 && err == nil; i++ {
			time.Sleep(time.Millisecond)
			err = w.checkpoint(s)
		}
		done <- err
	}()
	synctest.Sleep(5 * time.Second)

	isWaiting := len(done) == 0
	if isWaiting && len(opened) > 0 {
		s := <-opened
		opened <- s
		require.True(t, s.IsFull())
		view := s.View()
		requirePrefix(t, view, w.begun, w.begun)
		view.Close()
	}
	if getsRoom {
		hasRoom.Store(true)
	} else {
		cancel()
	}
	if err := <-done; isWaiting && !getsRoom {
		require.ErrorIs(t, err, context.Canceled)
		require.NotErrorIs(t, err, raft.ErrCorrupt)
	} else {
		require.NoError(t, err)
	}
	if len(opened) > 0 {
		require.NoError(t, (<-opened).Close())
	}
	require.NoError(t, w.reopen(t, mem).Close())
	return writes.Load() >= int64(n)
}

// crampedFS has room for flushes, but lets each compaction write only a part of its output.
type crampedFS struct {
	vfs.FS
	isCramped atomic.Bool
	attempts  atomic.Int64
}

func (fs *crampedFS) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(path, category)
	if err != nil || category != compactionCategory || !fs.isCramped.Load() {
		return f, err
	}
	failing := []errorfs.OpKind{errorfs.OpFileWrite, errorfs.OpFileSyncData}[fs.attempts.Add(1)%2]
	return errorfs.WrapFile(f, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == failing {
			return syscall.ENOSPC
		}
		return nil
	})), nil
}

func tablesIn(t *testing.T, fs vfs.FS, dir string) []string {
	t.Helper()
	names, err := fs.List(dir)
	require.NoError(t, err)
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return !isTable(name) })
}

func TestCompactionWithoutRoomGivesItsOutputBackAndPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &crampedFS{FS: vfs.NewMem()}
		fs.isCramped.Store(true)
		s := open(t, fs)
		var w writer
		done := make(chan error, 1)
		go func() {
			var err error
			for i := 0; i < 2*maxSublevels && err == nil; i++ {
				time.Sleep(time.Millisecond)
				err = w.checkpoint(s)
			}
			done <- err
		}()

		synctest.Sleep(5 * time.Minute)
		require.Empty(t, done, "commits must wait while compactions are behind")
		require.True(t, s.IsFull())
		require.InDelta(t, 14, fs.attempts.Load(), 2)
		require.Len(t, tablesIn(t, fs, testDir), int(w.synced.Load()), "each Sync has written one table")

		fs.isCramped.Store(false)
		require.NoError(t, <-done)
		synctest.Wait()
		require.False(t, s.IsFull())
		require.Less(t, len(tablesIn(t, fs, testDir)), maxSublevels/2)
		requirePrefix(t, s, w.begun, w.begun)
		require.NoError(t, s.Close())
	})
}

func TestCommitsWaitForAFullDiskAndCloseDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isFull atomic.Bool
		fs := inject(vfs.NewMem(), func(op errorfs.Op) error {
			if needsRoom(op) && isFull.Load() {
				return syscall.ENOSPC
			}
			return nil
		})
		commit := func(s kv.Store) error {
			b := s.NewBatch()
			b.Set([]byte("large"), make([]byte, singleSizes.unflushedBytes))
			return b.Commit()
		}

		s := open(t, fs)
		isFull.Store(true)
		_, err := s.TempFile()
		require.ErrorIs(t, err, syscall.ENOSPC)
		require.NoError(t, commit(s))
		synctest.Wait()
		require.True(t, s.IsFull(), "the flush waits in the background")
		require.NoError(t, s.Close())

		isFull.Store(false)
		s = open(t, fs)
		isFull.Store(true)
		require.NoError(t, commit(s))
		time.AfterFunc(time.Minute, func() { isFull.Store(false) })
		require.NoError(t, commit(s))
		require.False(t, isFull.Load(), "the second batch must not pile up in memory")
		require.NoError(t, s.Close())
	})
}
