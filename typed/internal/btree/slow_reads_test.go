package btree

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
)

// slowStore delays and counts the calls of Get.
type slowStore struct {
	kv.Store
	engine kvtest.Disk
	delay  time.Duration
	gets   atomic.Int64
}

func (s *slowStore) Get(key []byte) ([]byte, bool, error) {
	s.gets.Add(1)
	<-time.After(s.delay)
	return s.Store.Get(key)
}

func numberedKey(i int) string { return fmt.Sprintf("%04d", i) }

// onSlowDisk runs a test in virtual time, on a tree of 1,000 entries whose recent lookups have taken a millisecond each.
func onSlowDisk(t *testing.T, test func(*testing.T, *Disk, *Tree, *slowStore)) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowStore{delay: time.Millisecond}
		d, _ := openDisk(t, &store.engine)
		defer d.Close()
		store.Store, d.store = d.store, store
		tree := d.Load(1000, numbered(1000, false))
		require.False(t, d.WantsPrefetch())
		for i := range 20 {
			tree.Get(numberedKey(999 - i))
		}
		require.True(t, d.WantsPrefetch())
		store.gets.Store(0)
		test(t, d, tree, store)
	})
}

func TestReadsCountAsFastAgainAfterAWhile(t *testing.T) {
	onSlowDisk(t, func(t *testing.T, d *Disk, tree *Tree, store *slowStore) {
		store.delay = 0
		readAll := func(tree *Tree) {
			for key := range numbered(1000, false) {
				tree.Get(key)
			}
		}
		readAll(d.NewPin().Copy(tree))
		require.True(t, d.WantsPrefetch(), "fast queries say nothing about commands")

		readAll(tree)
		store.delay = time.Second
		tree.Get("one pause")
		require.False(t, d.WantsPrefetch())
	})
}

func TestALoopOverAnIndexReadsSideBySide(t *testing.T) {
	for _, c := range []struct{ expected, taken, gets, rounds int }{{100, 100, 100, 2}, {0, 1, 1, 1}, {0, 100, 128, 8}} {
		onSlowDisk(t, func(t *testing.T, _ *Disk, tree *Tree, store *slowStore) {
			x, begun, taken := tree.Index(byValue{}), time.Now(), 0

			x.Range(Span{}, c.expected, func(position string, value []byte) bool {
				require.Equal(t, string(value)+numberedKey(taken), position)
				taken++
				return taken < c.taken
			})

			require.EqualValues(t, c.gets, store.gets.Load())
			require.Equal(t, time.Duration(c.rounds)*store.delay, time.Since(begun))
		})
	}
}

func TestAnErrorOfAnOverlappedReadFailsTheDisk(t *testing.T) {
	onSlowDisk(t, func(t *testing.T, d *Disk, tree *Tree, store *slowStore) {
		x := tree.Index(byValue{})
		store.engine.FailRead(maxOverlap + 10)

		err := d.Guard(func() { x.Range(Span{}, 100, func(string, []byte) bool { return true }) })

		require.ErrorIs(t, err, kvtest.ErrInjected)
	})
}

func TestAPrefetchOverlapsReadsAndKeepsTheValues(t *testing.T) {
	onSlowDisk(t, func(t *testing.T, d *Disk, tree *Tree, store *slowStore) {
		const n = 2 * maxOverlap
		f, pin := d.NewPrefetch()
		copied, begun := pin.Copy(tree), time.Now()

		f.Run(n, 0, func(i int) {
			copied.Clone(nil).Set(numberedKey(i), []byte{2})
			panic("ignored")
		})

		for key, want := range numbered(n, false) {
			value, _ := tree.Get(key)
			require.Equal(t, want, value)
		}
		require.Equal(t, 2*store.delay, time.Since(begun))
		require.True(t, d.WantsPrefetch())
	})
}

func TestAPrefetchEndsWithItsBudget(t *testing.T) {
	onSlowDisk(t, func(t *testing.T, d *Disk, tree *Tree, store *slowStore) {
		const budget = 3 * prefetchGrace
		f, pin := d.NewPrefetch()
		copied, begun := pin.Copy(tree), time.Now()

		f.Run(2, budget, func(i int) {
			for ; ; i += 2 {
				copied.Get(numberedKey(i))
			}
		})

		require.Equal(t, budget, time.Since(begun))
		<-time.After(2 * store.delay)
		require.Nil(t, d.prefetch.Load())
		require.False(t, d.WantsPrefetch(), "no command has used the values")
		<-time.After(pauseFactor * budget)
		require.True(t, d.WantsPrefetch())
	})
}

func TestOnlyOneRunOfAPrefetchGetsStuck(t *testing.T) {
	onSlowDisk(t, func(t *testing.T, d *Disk, tree *Tree, store *slowStore) {
		f, pin := d.NewPrefetch()
		copied, begun, unblock := pin.Copy(tree), time.Now(), make(chan struct{})
		var stuck atomic.Int64

		f.Run(1000, 0, func(i int) {
			copied.Get(numberedKey(i))
			stuck.Add(1)
			<-unblock
		})

		synctest.Wait()
		require.LessOrEqual(t, time.Since(begun), maxOverlap*store.delay+2*prefetchGrace)
		require.EqualValues(t, 1, stuck.Load())
		<-time.After(pauseFactor * time.Since(begun))
		require.False(t, d.WantsPrefetch())
		require.Empty(t, d.pins.list())
		close(unblock)
		synctest.Wait()
		require.True(t, d.WantsPrefetch())
	})
}

// byFirstByte is like byValue, for values of any length.
type byFirstByte struct{ byValue }

func (byFirstByte) Positions(key string, value []byte) []string {
	return []string{string(value[:1]) + key}
}

func TestALoopOverAnIndexHoldsFewLargeValues(t *testing.T) {
	onSlowDisk(t, func(t *testing.T, d *Disk, _ *Tree, store *slowStore) {
		const count = 16
		large := make([]byte, 1<<20)
		tree := d.Load(count, func(yield func(string, []byte) bool) {
			for i := range count {
				yield(numberedKey(i), large)
			}
		})
		var taken int64

		tree.Index(byFirstByte{}).Range(Span{}, 0, func(string, []byte) bool {
			require.LessOrEqual(t, store.gets.Load()-taken, int64(4))
			taken++
			return true
		})

		require.EqualValues(t, count, taken)
	})
}
