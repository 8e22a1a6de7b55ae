package pebblestate

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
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
)

// openIn opens a store of a budget until the test ends.
func openIn(t *testing.T, b *kv.Budget, fs vfs.FS, dir string) *store {
	t.Helper()
	s, err := engineOn(fs).OpenStore(t.Context(), kv.Options{Dir: dir, Logger: quiet, Budget: b})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s.(*store)
}

// hookedFS calls compacting before it creates the output of a compaction.
type hookedFS struct {
	vfs.FS
	compacting func()
}

func (fs hookedFS) Create(path string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == compactionCategory {
		fs.compacting()
	}
	return fs.FS.Create(path, category)
}

func TestOnlyTheStoresOfABudgetShareACache(t *testing.T) {
	var b kv.Budget
	for range 2 {
		t.Run("life", func(t *testing.T) {
			first, second := openIn(t, &b, vfs.NewMem(), testDir), openIn(t, &b, vfs.NewMem(), testDir)
			require.Same(t, first.options.Cache, second.options.Cache)
			require.Same(t, first.options.FileCache, second.options.FileCache)
		})
		require.Nil(t, kv.PartOf[budget](&b).resources)
	}

	engine, caches := engineOn(vfs.NewMem()), map[*resources]bool{}
	for _, dir := range []string{"/a", "/b"} {
		s, err := engine.OpenStore(t.Context(), kv.Options{Dir: dir, Logger: quiet})
		require.NoError(t, err)
		defer s.Close()
		caches[s.(*store).resources] = true
	}
	require.Len(t, caches, 2)
}

func TestStoresTakeTurnsToCompact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b kv.Budget
		var begun atomic.Int64
		n := 2 * maxCompactions()
		for range n {
			s := openIn(t, &b, hookedFS{vfs.NewMem(), func() {
				begun.Add(1)
				time.Sleep(10 * time.Second)
			}}, testDir)
			require.NoError(t, new(writer).run(s, 4))
		}
		time.Sleep(5 * time.Second)
		require.EqualValues(t, n/2, begun.Load())
		time.Sleep(10 * time.Second)
		require.EqualValues(t, n, begun.Load())
		time.Sleep(10 * time.Second)
	})
}

func TestStoresThatAreStuckInACompactionGiveUpTheirTurns(t *testing.T) {
	for _, fault := range []error{syscall.ENOSPC, syscall.EIO} {
		synctest.Test(t, func(t *testing.T) {
			var b kv.Budget
			for range maxCompactions() {
				var isFaulty atomic.Bool
				fs := inject(vfs.NewMem(), func(op errorfs.Op) error {
					if isFaulty.Load() && op.Kind == errorfs.OpFileWrite && strings.Contains(op.Path, manifestPrefix) {
						return fault
					}
					return nil
				})
				s := openIn(t, &b, hookedFS{fs, func() {
					time.Sleep(time.Second)
					isFaulty.Store(true)
				}}, testDir)
				require.NoError(t, new(writer).run(s, 4))
				time.Sleep(2 * time.Second)
				require.True(t, s.IsFull() || s.disk.err() != nil)
			}

			var w writer
			healthy := openIn(t, &b, vfs.NewMem(), testDir)
			require.NoError(t, w.run(healthy, 8))

			require.Positive(t, healthy.db.Metrics().Compact.Count)
			requirePrefix(t, healthy, w.begun, w.begun)
		})
	}
}

func TestStoresTakeTurnsForTheDailyVerification(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			b       kv.Budget
			isArmed atomic.Bool
			begun   atomic.Int64
		)
		proceed := make(chan struct{})
		for range 3 {
			s := openIn(t, &b, inject(vfs.NewMem(), func(op errorfs.Op) error {
				if isArmed.Load() && op.Kind == errorfs.OpOpen {
					begun.Add(1)
					<-proceed
				}
				return nil
			}), testDir)
			require.NoError(t, new(writer).run(s, 1))
		}
		isArmed.Store(true)
		time.Sleep(2 * firstVerifyDelay)
		atOnce := begun.Load()
		close(proceed)
		time.Sleep(time.Minute)

		require.EqualValues(t, 1, atOnce)
		require.EqualValues(t, 3, begun.Load())
	})
}

func TestOpeningTakesFewSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var syncs atomic.Int64
		fs := inject(vfs.NewMem(), func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData {
				syncs.Add(1)
			}
			return nil
		})
		for _, most := range []int64{8, 4} {
			s := open(t, fs)
			synctest.Wait()
			require.NoError(t, s.Close())
			require.LessOrEqual(t, syncs.Swap(0), most)
		}
	})
}

// TestIdleStoresCostLittle holds the stores to the figures in docs/service/STATE_ON_DISK.md.
func TestIdleStoresCostLittle(t *testing.T) {
	slow.Test(t)
	measure := func() (heap, descriptors, goroutines int) {
		synctest.Wait()
		files, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			t.Error(err)
		}
		var m runtime.MemStats
		// The second collection empties the pools.
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc), len(files), runtime.NumGoroutine()
	}
	if runtime.GOOS != "linux" {
		t.Skip("the test counts the descriptors in /proc")
	}
	synctest.Test(t, func(t *testing.T) {
		const n = 32
		var b kv.Budget
		dir := t.TempDir()
		use := func(i int) {
			s := openIn(t, &b, vfs.Default, filepath.Join(dir, fmt.Sprint(i)))
			require.NoError(t, new(writer).run(s, 1))
			requirePrefix(t, s, 2, 2)
		}
		use(n)
		heapBefore, descriptorsBefore, goroutinesBefore := measure()
		for i := range n {
			use(i)
		}
		heap, descriptors, goroutines := measure()

		t.Logf("each store takes %d KiB of the heap", (heap-heapBefore)/n>>10)
		require.Less(t, (heap-heapBefore)/n, 448<<10)
		require.Equal(t, 3, (descriptors-descriptorsBefore+n/2)/n, "the lock, the manifest and the only table")
		require.LessOrEqual(t, (goroutines-goroutinesBefore)/n, 5)
	})
}

func TestTablesOfEqualStoresStayOpenOnManyCores(t *testing.T) {
	const cores, stores = 256, 24
	var b kv.Budget
	usual := runtime.GOMAXPROCS(0)
	defer runtime.GOMAXPROCS(usual)
	synctest.Test(t, func(t *testing.T) {
		var all []*store
		// The first store sizes the caches.
		runtime.GOMAXPROCS(cores)
		for i := range stores {
			all = append(all, openIn(t, &b, vfs.NewMem(), testDir))
			runtime.GOMAXPROCS(usual)
			require.NoError(t, new(writer).run(all[i], 1))
		}
		readAll := func() (misses int64) {
			for _, s := range all {
				require.NotEmpty(t, content(t, s))
			}
			return all[0].db.Metrics().FileCache.Misses
		}
		opened := readAll()
		require.GreaterOrEqual(t, opened, int64(stores))
		require.Equal(t, opened, readAll())
	})
}
