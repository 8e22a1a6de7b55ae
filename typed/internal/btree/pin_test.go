package btree

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/raft"
)

// Pins begin and end in any order, between changes, snapshots, prefetches and the steps of checkpoints.
func TestPinnedCopiesKeepTheirContent(t *testing.T) {
	type pinned struct {
		pin   *Pin
		tree  *Tree
		model map[string]string
	}
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			p := newPair(seed, []int{30, 300}[seed/2%2])
			var d *Disk
			if seed%2 == 1 {
				d, _ = openDisk(t, &kvtest.Disk{})
				defer d.Close()
			}
			var open []pinned
			var begun, written *Checkpoint
			frozen, frozenModel := Snapshot{}, map[string]string{}
			for range 300 {
				switch n := p.IntN(12); {
				case n < 3:
					for range p.IntN(40) {
						p.change(80)
					}
				case n < 4:
					p.rangeWhileChanging(t)
				case n < 6:
					pin := d.NewPin()
					open = append(open, pinned{pin, pin.Copy(&p.tree), maps.Clone(p.model)})
				case n < 9 && len(open) > 0:
					i, content := p.IntN(len(open)), map[string]string{}
					open[i].tree.Range(Span{}, func(key string, value []byte) bool {
						content[key] = string(value)
						return true
					})
					require.Equal(t, open[i].model, content)
					key := p.key()
					value, _ := open[i].tree.Get(key)
					require.Equal(t, open[i].model[key], string(value))
					open[i].pin.Release()
					open = slices.Delete(open, i, i+1)
				case d == nil:
					require.Equal(t, frozenModel, contentOf(frozen))
					frozen, frozenModel = p.tree.Freeze(), maps.Clone(p.model)
				case n == 9:
					f, pin := d.NewPrefetch()
					copied, keys := pin.Copy(&p.tree), []string{p.key(), p.key(), p.key()}
					f.Run(len(keys), 0, func(i int) { copied.Clone(nil).Delete(keys[i]) })
				case written != nil:
					written.Prune()
					written = nil
				case begun != nil:
					commit(t, begun, "root")
					begun, written = nil, begun
				default:
					begun = d.Begin([]*Tree{&p.tree}, nil)
				}
				key := p.key()
				value, _ := p.tree.Get(key)
				require.Equal(t, p.model[key], string(value))
			}
			require.Equal(t, p.model, contentOf(p.tree.Snapshot))
		})
	}
}

func TestATreeCopiesNodesOnlyWhileTheyArePinned(t *testing.T) {
	var tree Tree
	for key, value := range numbered(200, false) {
		tree.Set(key, value)
	}
	leaves := slices.Clone(tree.root.items)
	pin := (*Disk)(nil).NewPin()
	pin.Copy(&tree)

	tree.Set("0000", []byte{2})
	pin.Release()
	tree.Set("0199", []byte{2})

	require.NotSame(t, leaves[0].child, tree.root.items[0].child)
	require.Same(t, leaves[len(leaves)-1].child, tree.root.items[len(leaves)-1].child)
	require.Empty(t, tree.pins)
}

// overtakenStore lets a test act between a reader's choice of the store and its read.
type overtakenStore struct {
	kv.Store
	overtake func()
}

func (s overtakenStore) Get(key []byte) ([]byte, bool, error) {
	s.overtake()
	return s.Store.Get(key)
}

func (s overtakenStore) Scan(from, before []byte, descending bool) kv.Iterator {
	s.overtake()
	return s.Store.Scan(from, before, descending)
}

func TestACheckpointMayOvertakeAPinnedRead(t *testing.T) {
	for name, read := range map[string]func(*Tree) string{
		"get":  func(tree *Tree) string { value, _ := tree.Get("0000"); return string(value) },
		"scan": func(tree *Tree) string { return contentOf(tree.Snapshot)["0000"] },
	} {
		d, _ := openDisk(t, &kvtest.Disk{})
		tree := d.Load(1, numbered(1, false))
		copied := d.NewPin().Copy(tree)
		tree.Set("0000", []byte{2})
		d.store = overtakenStore{d.store, func() { commit(t, d.Begin([]*Tree{tree}, nil), "root") }}

		require.Equal(t, "\x01", read(copied), name)
		require.NoError(t, d.Close())
	}
}

func TestCloseDoesNotWaitForALoopOverACopy(t *testing.T) {
	d, _ := openDisk(t, &kvtest.Disk{})
	tree, pin := d.Load(3, numbered(3, false)), d.NewPin()
	copied := pin.Copy(tree)
	commit(t, d.Begin([]*Tree{tree}, nil), "root")

	require.PanicsWithValue(t, errRevoked, func() {
		// The store panics if a view or an iterator is still open.
		RunInterruptible(func() { copied.Range(Span{}, func(string, []byte) bool { return d.Close() == nil }) })
	})

	require.PanicsWithValue(t, errRevoked, func() { RunInterruptible(func() { copied.Get("0001") }) })
	pin.Revoke(errors.New("a later cause"))
	require.Equal(t, raft.ErrStopped, pin.Err())
	require.NoError(t, d.Err())
}

func TestCopiesPassTheirGapsOn(t *testing.T) {
	const length = 1000
	engine := &kvtest.Disk{}
	d, _ := openDisk(t, engine)
	tree := d.Load(length, numbered(length, false))
	// Without gaps, the loop below would read half a million entries.
	engine.FailRead(length * minGapKeys)

	require.NoError(t, d.Guard(func() {
		for key := range numbered(length, false) {
			pin := d.NewPin()
			pin.Copy(tree).Range(Span{}, func(string, []byte) bool { return false })
			pin.Release()
			tree.Delete(key)
		}
	}))
}

// A view would keep the dropped entries on the disk, in an idle group for ever.
func TestAPinDoesNotKeepDroppedTrees(t *testing.T) {
	d, _ := openDisk(t, &kvtest.Disk{})
	defer d.Close()
	tree, pin := d.Load(1, numbered(1, false)), d.NewPin()
	copied := pin.Copy(tree)

	d.Drop([]*Tree{d.Load(3, numbered(3, false))})

	require.Nil(t, pin.view.Load())
	require.Len(t, contentOf(copied.Snapshot), 1)
}
