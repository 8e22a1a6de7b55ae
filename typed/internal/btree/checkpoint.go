package btree

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/raft"
)

// Checkpoint writes the recent changes of trees to the store, together with a stream of bytes that describes the rest of
// the state. After a crash, the store is at the last durable checkpoint. docs/internals/FORMAT.md has the format.
//
// Checkpoints must be written in the order in which they began. Each includes the changes of the earlier ones, until
// [Checkpoint.Prune].
type Checkpoint struct {
	disk  *Disk
	trees []frozenTree
	// inUse holds the ranges of the state. Every other range below held is garbage.
	inUse []uint64
	held  uint64
}

type frozenTree struct {
	tree *Tree
	Snapshot
	isIndex bool
}

// Begin starts a checkpoint of the saved trees, and moves those to the disk that are still in memory. The unsaved trees
// are the other ones that are in use. Begin needs exclusive access, and a time that does not grow with the trees.
func (d *Disk) Begin(saved, unsaved []*Tree) *Checkpoint {
	for _, p := range d.pins.list() {
		p.keepView()
	}
	return d.newCheckpoint(saved, unsaved)
}

func (d *Disk) newCheckpoint(saved, unsaved []*Tree) *Checkpoint {
	c := &Checkpoint{disk: d}
	for i, t := range slices.Concat(saved, unsaved) {
		t.dormant = nil
		c.add(t, i < len(saved), false)
		for _, x := range t.indexes {
			c.add(x.entries, i < len(saved), true)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c.held = d.nextRange
	for first := range d.holds {
		c.held = min(c.held, first)
	}
	return c
}

func (c *Checkpoint) add(t *Tree, saved, isIndex bool) {
	if slices.ContainsFunc(c.trees, func(f frozenTree) bool { return f.tree == t }) {
		// Two fields share the tree.
		return
	}
	if saved && t.base == nil {
		t.base = c.disk.baseAt(c.disk.newRange())
	}
	if saved {
		c.trees = append(c.trees, frozenTree{t, t.Freeze(), isIndex})
	}
	if t.base != nil {
		c.inUse = append(c.inUse, t.base.number)
	}
}

// rootFormat is the first byte of the entry in rootRange.
const rootFormat = 1

// Commit makes the checkpoint durable, and deletes the ranges that are no longer in use. It returns the size of the
// stream that write has produced. If write fails, Commit returns its error, and the last checkpoint stays in effect.
// [OpenDisk] will return root, and [Disk.Stream] the stream.
func (c *Checkpoint) Commit(root []byte, write func(io.Writer) error) (size int, err error) {
	d := c.disk
	stream, size, err := d.writeStream(write)
	if err != nil {
		d.drop([]uint64{stream})
		return 0, err
	}
	inUse := append([]uint64{stream}, c.inUse...)
	record := binary.AppendUvarint([]byte{rootFormat}, uint64(len(inUse)))
	for _, number := range inUse {
		record = binary.AppendUvarint(record, number)
	}
	d.mu.Lock()
	garbage := slices.DeleteFunc(slices.Sorted(maps.Keys(d.ranges)), func(number uint64) bool {
		// The stream of the previous checkpoint may have been written after this one began.
		return (number >= c.held && number != d.stream) || slices.Contains(inUse, number)
	})
	d.stream = stream
	d.mu.Unlock()

	batch := c.changes()
	batch.Set(prefixOf(rootRange), append(record, root...))
	d.dropIn(batch, garbage)
	d.check(batch.Commit())
	d.check(d.store.Sync())
	return size, nil
}

// Spill is like Commit, but only makes room in memory: the last durable checkpoint stays in effect. That checkpoint must
// not have any of the trees.
func (c *Checkpoint) Spill() { c.disk.check(c.changes().Commit()) }

// changes returns a batch with the recent changes of all trees.
func (c *Checkpoint) changes() kv.Batch {
	batch := c.disk.store.NewBatch()
	for _, t := range c.trees {
		key := prefixOf(t.base.number)
		t.root.visit(&Span{}, func(e Entry) bool {
			key = append(key[:prefixBytes], e.Key()...)
			switch {
			case e.Value() == nil:
				batch.Delete(key)
			case t.isIndex:
				batch.Set(key, present)
			default:
				batch.Set(key, e.Value())
			}
			return true
		})
	}
	return batch
}

// Prune frees the memory of the changes that the checkpoint has written. It needs exclusive access, and no later
// checkpoint may have begun.
func (c *Checkpoint) Prune() {
	c.disk.fetched.Store(nil)
	for _, written := range c.trees {
		t, left, size := written.tree, NewLoader(0), 0
		t.root.leavesSince(written.root, func(leaf []item) {
			for _, it := range leaf {
				old, ok := written.root.get(it.key)
				if !ok || (old == nil) != (it.value == nil) || !bytes.Equal(old, it.value) {
					left.Add(it.key, it.value)
					size += len(it.key) + len(it.value) + itemBytes
				}
			}
		})
		t.filter.addWritten(written.root)
		t.root, t.size = left.Tree().root, size
		t.base.last.Store(nil)
		// The new nodes have the generation 0.
		t.freezeNodes()
	}
}

// leavesSince visits, in ascending order, the leaves below n that may differ from those of an older, frozen root.
func (n *node) leavesSince(old *node, visit func([]item)) {
	switch {
	case n == nil, n == old, old != nil && n.generation <= old.generation:
	case n.isLeaf():
		visit(n.items)
	default:
		for _, it := range n.items {
			it.child.leavesSince(old, visit)
		}
	}
}

// Unwritten returns roughly how much memory the nodes of the tree and of its indexes take.
func (t *Tree) Unwritten() int {
	size := t.size
	for _, x := range t.indexes {
		size += x.entries.size
	}
	return size
}

func (d *Disk) drop(numbers []uint64) {
	batch := d.store.NewBatch()
	d.dropIn(batch, numbers)
	d.check(batch.Commit())
}

func (d *Disk) dropIn(batch kv.Batch, numbers []uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, number := range numbers {
		batch.DeleteRange(prefixOf(number), prefixOf(number+1))
		delete(d.ranges, number)
	}
}

// recover reads the last checkpoint, deletes the ranges that it does not name, and returns its root.
func (d *Disk) recover() (root []byte) {
	inUse, root, err := decodeRoot(d.baseAt(rootRange).get(""))
	d.check(err)
	for _, number := range inUse {
		d.ranges[number] = struct{}{}
	}
	var garbage []uint64
	// Read only between the ranges in use, so that damage in one Map doesn't keep the others from being exported.
	for _, used := range append(slices.Sorted(slices.Values(inUse)), maxRange) {
		for number, ok := d.firstRange(d.nextRange, used); ok; number, ok = d.firstRange(d.nextRange, used) {
			garbage, d.nextRange = append(garbage, number), number+1
		}
		if used < maxRange {
			d.nextRange = used + 1
		}
	}
	if inUse != nil {
		d.stream = inUse[0]
	}
	if garbage != nil {
		d.drop(garbage)
	}
	return root
}

// firstRange returns the first range with from <= number < before that has an entry.
func (d *Disk) firstRange(from, before uint64) (number uint64, ok bool) {
	if from >= before {
		return 0, false
	}
	entries := d.store.Scan(prefixOf(from), prefixOf(before), false)
	key, _, ok := entries.Next()
	if ok {
		number = binary.BigEndian.Uint64(key)
	}
	d.check(entries.Close())
	return number, ok
}

// maxRange is higher than the number of any range.
const maxRange = 1 << 62

// decodeRoot decodes the entry of rootRange, which may be nil. The first range in use has the stream.
func decodeRoot(record []byte) (inUse []uint64, root []byte, err error) {
	if record == nil {
		return nil, nil, nil
	}
	r := bytes.NewBuffer(record)
	if format, _ := r.ReadByte(); format != rootFormat {
		return nil, nil, fmt.Errorf("%w: it has the format %d, and this release reads %d", raft.ErrFormat, format, rootFormat)
	}
	count, err := binary.ReadUvarint(r)
	for ; err == nil && count > 0; count-- {
		var number uint64
		number, err = binary.ReadUvarint(r)
		inUse = append(inUse, number)
	}
	if err != nil || inUse == nil || slices.Min(inUse) == rootRange || slices.Max(inUse) >= maxRange {
		return nil, nil, fmt.Errorf("%w: its list of ranges can't be read", raft.ErrFormat)
	}
	return inUse, r.Bytes(), nil
}

// Stream returns the stream of the checkpoint that [OpenDisk] has found. Read it before another checkpoint begins.
func (d *Disk) Stream() io.Reader { return &streamReader{base: d.baseAt(d.stream)} }

// Stored says where a checkpoint has put a tree and its indexes.
type Stored struct {
	Range   uint64
	Len     int
	Indexes []StoredIndex
}

// StoredIndex says where a checkpoint has put an index.
type StoredIndex struct {
	// Content is the result of Keyer.Content.
	Content    string
	Range      uint64
	Duplicates int
}

// Stored returns where the checkpoint that has just begun will put the tree, which must be on disk.
func (t *Tree) Stored() Stored {
	s := Stored{Range: t.base.number, Len: t.len}
	for _, x := range t.indexes {
		s.Indexes = append(s.Indexes, StoredIndex{x.keyer.Content(), x.entries.base.number, x.duplicates})
	}
	return s
}

// Tree returns a tree of the checkpoint that [OpenDisk] has found. [Tree.Index] adopts its stored indexes, until the
// tree changes or another checkpoint begins.
func (d *Disk) Tree(s Stored) *Tree {
	return &Tree{Snapshot: Snapshot{len: s.Len, base: d.baseAt(s.Range)}, dormant: s.Indexes}
}

// Drop deletes trees that were never part of the state, and their indexes, without waiting for a checkpoint.
func (d *Disk) Drop(trees []*Tree) { d.drop(d.newCheckpoint(nil, trees).inUse) }
