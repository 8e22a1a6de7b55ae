package btree

import (
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
)

func openDisk(t *testing.T, engine kv.Engine) (*Disk, []byte) {
	d, root, err := OpenDisk(context.Background(), engine, kv.Options{Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	return d, root
}

func commit(t *testing.T, c *Checkpoint, root string) {
	_, err := c.Commit([]byte(root), func(w io.Writer) error {
		_, err := io.WriteString(w, root)
		return err
	})
	require.NoError(t, err)
}

// rangeWhileChanging reads a random span, and may change the tree in the loop.
func (p *pair) rangeWhileChanging(t *testing.T) {
	span := Span{Descending: p.IntN(2) == 0}
	if p.IntN(2) == 0 {
		span.StartAt(p.key())
	}
	if p.IntN(2) == 0 {
		span.StopAt(p.key())
	}
	want := slices.DeleteFunc(slices.Sorted(maps.Keys(p.model)), func(key string) bool { return !span.contains(key) })
	if span.Descending {
		slices.Reverse(want)
	}
	skipDeleted := func() {
		for len(want) > 0 && p.model[want[0]] == "" {
			want = want[1:]
		}
	}
	mode, steps := p.IntN(4), p.IntN(150)
	p.tree.Range(span, func(key string, value []byte) bool {
		skipDeleted()
		require.Equal(t, want[0], key)
		require.Equal(t, p.model[key], string(value))
		want, steps = want[1:], steps-1
		switch mode {
		case 0:
			p.delete(key)
		case 1:
			p.change(70)
		}
		return steps > 0
	})
	skipDeleted()
	require.True(t, steps <= 0 || len(want) == 0, "%q are missing", want)
}

// Checkpoints overlap each other and the changes. Loops delete runs of keys, so that there are gaps.
func TestATreeOnDiskMatchesAGoMapModel(t *testing.T) {
	type begun struct {
		*Checkpoint
		stored Stored
		model  map[string]string
	}
	gaps := 0
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			engine, p := &kvtest.Disk{}, newPair(seed, []int{30, 400, 1500}[seed%3])
			d, _ := openDisk(t, engine)
			var running []begun
			var written *Checkpoint
			var durable begun
			var view kv.View
			var pinned Snapshot
			var pinnedModel map[string]string
			closeView := func() {
				if view != nil {
					require.Equal(t, pinnedModel, contentOf(pinned))
					view.Close()
				}
				view = nil
			}
			for range 300 {
				switch n := p.IntN(40); {
				case n < 12:
					for range p.IntN(80) {
						p.change(80)
					}
				case n < 28:
					p.rangeWhileChanging(t)
				case n < 31:
					written = nil
					running = append(running, begun{d.Begin([]*Tree{&p.tree, &p.tree}, nil), p.tree.Stored(), maps.Clone(p.model)})
				case n < 35 && len(running) > 0:
					durable, running = running[0], running[1:]
					commit(t, durable.Checkpoint, fmt.Sprint(durable.stored))
					if len(running) == 0 {
						written = durable.Checkpoint
					}
				case n < 37 && written != nil:
					written.Prune()
					written = nil
				case n == 37:
					closeView()
					view = d.View()
					pinned, pinnedModel = p.tree.Freeze().In(view), maps.Clone(p.model)
				case n == 38 && durable.model != nil:
					closeView()
					engine.CutPower(func(n int) int { return p.IntN(n + 1) })
					require.NoError(t, d.Close())
					var root []byte
					d, root = openDisk(t, engine)
					stream, _ := io.ReadAll(d.Stream())
					require.Equal(t, []string{fmt.Sprint(durable.stored), string(root)}, []string{string(root), string(stream)})
					p.tree = Tree{Snapshot: d.Tree(durable.stored).Snapshot}
					p.model, running, written = maps.Clone(durable.model), nil, nil
					require.Equal(t, len(p.model)+2, engine.Entries())
				}
				key := p.key()
				value, _ := p.tree.Get(key)
				require.Equal(t, p.model[key], string(value))
				require.Equal(t, len(p.model), p.tree.Len())
				gaps += len(p.tree.gaps.load())
			}
			require.Equal(t, p.model, contentOf(p.tree.Snapshot))
			closeView()
			require.NoError(t, d.Close())
		})
	}
	require.Positive(t, gaps)
}

func contentOf(s Snapshot) map[string]string {
	all := map[string]string{}
	for e := range s.Entries() {
		all[e.Key()] = string(e.Value())
	}
	return all
}

func TestAQueueOnDiskDoesNotReadItsDeletedEntriesAgain(t *testing.T) {
	const length = 3000
	for _, descending := range []bool{false, true} {
		engine := &kvtest.Disk{}
		d, _ := openDisk(t, engine)
		tree := d.Load(length, numbered(length, false))
		// Without gaps, the loop below would read millions of entries.
		engine.FailRead(length * minGapKeys)

		require.NoError(t, d.Guard(func() {
			for tree.Len() > 0 {
				tree.Range(Span{Descending: descending}, func(key string, _ []byte) bool {
					tree.Delete(key)
					return false
				})
			}
		}))
	}
}

// byValue is a unique index of values that have one byte.
type byValue struct{}

func (byValue) Positions(key string, value []byte) []string { return []string{string(value) + key} }
func (byValue) Split(position string) (string, string)      { return position[:1], position[1:] }
func (byValue) Unique() bool                                { return true }
func (byValue) Name() string                                { return "value" }
func (byValue) Content() string                             { return "value" }

// numbered yields n entries with the same value, in ascending or descending order.
func numbered(n int, descending bool) iter.Seq2[string, []byte] {
	return func(yield func(string, []byte) bool) {
		for i := range n {
			if descending {
				i = n - 1 - i
			}
			if !yield(fmt.Sprintf("%04d", i), []byte{1}) {
				return
			}
		}
	}
}

func TestAUniqueIndexOnDiskDoesNotReadItsDeletedPositionsAgain(t *testing.T) {
	const length = 3000
	engine := &kvtest.Disk{}
	d, _ := openDisk(t, engine)
	tree := d.Load(length, numbered(length, false))
	x := tree.Index(byValue{})
	// Without gaps, the loop below would read millions of entries.
	engine.FailRead(length * minGapKeys)

	require.NoError(t, d.Guard(func() {
		for key := range numbered(length, false) {
			require.Equal(t, tree.Len()-1, x.Duplicates())
			tree.Delete(key)
		}
	}))
}

func TestAStopEndsLongWorkOnDisk(t *testing.T) {
	const length = 10 * taskSteps
	// Each kind of work reads or writes all entries twice, and the stop comes in one of these passes.
	for name, work := range map[string]func(*Disk, *Tree){
		"load":  func(d *Disk, _ *Tree) { d.Load(length, numbered(length, true)) },
		"index": func(_ *Disk, tree *Tree) { tree.Index(byValue{}) },
		"scan": func(_ *Disk, tree *Tree) {
			for range 2 {
				for range tree.Scan("") {
				}
			}
		},
	} {
		for _, stopAt := range []uint64{length / 2, 3 * length / 2} {
			t.Run(fmt.Sprint(name, " ", stopAt), func(t *testing.T) {
				d, _ := openDisk(t, &kvtest.Disk{})
				tree := d.Load(length, numbered(length, false))
				d.progress.Store(0)
				d.life = endsAtProgress{d.life, d, stopAt}

				err := d.Guard(func() { work(d, tree) })

				require.Equal(t, context.Canceled, err)
				require.Equal(t, stopAt, d.Progress())
				require.NoError(t, d.Close())
			})
		}
	}
}

// endsAtProgress is a context that is canceled once a disk has made the given progress.
type endsAtProgress struct {
	context.Context
	disk *Disk
	at   uint64
}

func (c endsAtProgress) Err() error {
	if c.disk.Progress() >= c.at {
		return context.Canceled
	}
	return nil
}

func TestLoadFindsAKeyThatComesTwice(t *testing.T) {
	d, _ := openDisk(t, &kvtest.Disk{})
	load := func(keys ...string) *Tree {
		return d.Load(len(keys), func(yield func(string, []byte) bool) {
			_ = slices.IndexFunc(keys, func(key string) bool { return !yield(key, []byte{1}) })
		})
	}
	require.NotNil(t, load("b", "", "a"))
	require.Nil(t, load("b", "a", "b"))
	require.Nil(t, load("", ""))
}

func TestACheckpointDeletesOnlyRangesThatNothingUses(t *testing.T) {
	engine := &kvtest.Disk{}
	d, _ := openDisk(t, engine)
	load := func() *Tree {
		return d.Load(1, func(yield func(string, []byte) bool) { yield("key", []byte{1}) })
	}
	saved, unsaved, replaced := load(), load(), load()
	release := d.Hold()
	held := load()
	c := d.Begin([]*Tree{saved}, []*Tree{unsaved})
	release()
	later := load()

	commit(t, c, "root")

	for _, tree := range []*Tree{saved, unsaved, held, later} {
		require.Len(t, contentOf(tree.Snapshot), 1)
	}
	require.Empty(t, contentOf(replaced.Snapshot))
	require.NoError(t, d.Close())
	openDisk(t, engine)
	require.Equal(t, 2+2, engine.Entries(), "a start deletes the ranges that no checkpoint has named")
}

func FuzzDecodeRoot(f *testing.F) {
	f.Add([]byte{rootFormat, 2, 5, 1, 'x'})
	f.Fuzz(func(t *testing.T, record []byte) {
		if inUse, root, err := decodeRoot(record); err == nil && record != nil {
			require.NotContains(t, inUse, uint64(rootRange))
			require.Less(t, len(inUse)+len(root), len(record))
		}
	})
}
