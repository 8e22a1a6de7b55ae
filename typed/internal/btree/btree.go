// Package btree is the B+ tree of typed.Map and its indexes. It copies on write, so a snapshot takes constant time. A
// tree may keep most of its entries in a store on disk; see disk.go.
//
// The tree is not generic, so that a program compiles it only once. It is implemented here rather than imported, so
// that package typed depends on no more modules than package node.
package btree

import (
	"bytes"
	"iter"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/jraft-go/jraft/internal/kv"
)

// Every node except the root has between minItems and maxItems items. A write after a snapshot thus copies at most 3 kB
// per tree level.
const minItems, maxItems = 16, 63

// Tree is an ordered map. The zero value is empty. Set and Delete need exclusive access; the other methods may run
// concurrently. A value must not be modified once it is stored in the tree.
type Tree struct {
	Snapshot
	// generation is the generation of new nodes.
	generation uint64
	// Nodes of a generation below frozenBelow may be shared with a snapshot or an iteration, and are never modified.
	frozenBelow uint64
	// pins lists the pins that may share nodes, the oldest first.
	pins []pinnedNodes
	// sharedBelow is the lowest generation that the current write may modify in place. Older nodes are copied first.
	sharedBelow uint64

	// frozen is true if a snapshot (see Freeze) shares the tree's current nodes, so the next write must copy nodes
	// before modifying them.
	frozen atomic.Bool
	// ranged is set when a Range starts on the current nodes. While that Range runs, writes must copy those nodes
	// first.
	ranged atomic.Bool
	ranges atomic.Int64 // number of Range calls in progress

	// journal records each change of an entry. It is nil unless the changes may have to be undone.
	journal *Journal
	// indexes are updated with each change of an entry, including those that undo a change.
	indexes []*Index
	// changes is the result of [Tree.Changes].
	changes uint64
	// trace is nil except between [Tree.BeginTrace] and [Tree.EndTrace].
	trace *atomic.Uint64

	// size is roughly how much memory the nodes take.
	size int
	// The remaining fields are used only by a tree on disk.
	gaps gaps
	// filter is nil unless the tree holds the positions of a unique index.
	filter *keyFilter
	// dormant lists the stored indexes that [Tree.Index] may still adopt.
	dormant []StoredIndex
}

// itemBytes is roughly how much memory an entry takes in addition to its key and its value.
const itemBytes = 80

// Snapshot is a read-only view of the entries of a [Tree]. [Tree.Freeze] returns one that later writes don't affect.
type Snapshot struct {
	root *node // nil until the first Set
	len  int
	// base is nil unless the tree is on disk.
	base *storedRange
}

type node struct {
	generation uint64
	// items is sorted by key.
	items []item
}

// item is an element of a node. In a leaf it is a key and its value. In an inner node it is a child and a lower bound
// of the child's keys. The first item of an inner node has the same bound as the node itself.
type item struct {
	key   string
	value []byte
	child *node
}

func (n *node) isLeaf() bool { return len(n.items) == 0 || n.items[0].child == nil }

// find returns the index at which a leaf has or would insert the key. For an inner node it returns the index of the
// child that covers the key.
func (n *node) find(key string) (i int, found bool) {
	i, found = slices.BinarySearchFunc(n.items, key, func(it item, key string) int {
		return strings.Compare(it.key, key)
	})
	if !found && !n.isLeaf() {
		i = max(i-1, 0)
	}
	return i, found
}

// Len returns the number of entries.
func (s Snapshot) Len() int { return s.len }

// Get returns the value of a key.
func (s Snapshot) Get(key string) (value []byte, ok bool) {
	value, ok = s.root.get(key)
	if s.base == nil {
		return value, ok
	}
	if !ok {
		value = s.base.get(key)
	}
	return value, value != nil
}

// get looks a key up below n, which may be nil.
func (n *node) get(key string) (value []byte, ok bool) {
	for n != nil {
		i, found := n.find(key)
		if !n.isLeaf() {
			n = n.items[i].child
		} else if found {
			return n.items[i].value, true
		} else {
			break
		}
	}
	return nil, false
}

// Entry is an entry of a [Snapshot].
type Entry struct{ item *item }

// Key returns the entry's key.
func (e Entry) Key() string { return e.item.key }

// Value returns the entry's value.
func (e Entry) Value() []byte { return e.item.value }

// Entries yields all entries in ascending order.
func (s Snapshot) Entries() iter.Seq[Entry] {
	return func(yield func(Entry) bool) { s.visit(Span{}, yield) }
}

// visit yields the entries in a span.
func (s Snapshot) visit(span Span, yield func(Entry) bool) {
	if s.base == nil {
		s.root.visit(&span, yield)
	} else {
		s.merge(&span, nil, yield)
	}
}

// visit yields the items below n that are in the span, and reports whether it has reached the span's end. n may be nil.
func (n *node) visit(span *Span, yield func(Entry) bool) bool {
	more := true
	inSpan := func(e Entry) bool {
		if !span.contains(e.Key()) {
			return false
		}
		more = yield(e)
		return more
	}
	switch {
	case n == nil:
	case span.Descending:
		n.descend(span, inSpan)
	default:
		n.ascend(span.From, inSpan)
	}
	return more
}

func (n *node) ascend(from string, yield func(Entry) bool) bool {
	for i, _ := n.find(from); i < len(n.items); i++ {
		it := &n.items[i]
		if (it.child == nil && !yield(Entry{it})) || (it.child != nil && !it.child.ascend(from, yield)) {
			return false
		}
	}
	return true
}

// descend yields the entries that are not beyond the span's upper bound, in descending order.
func (n *node) descend(span *Span, yield func(Entry) bool) bool {
	i := len(n.items) - 1
	if span.Bounded {
		i, _ = n.find(span.Before)
		if n.isLeaf() {
			i--
		}
	}
	for ; i >= 0; i-- {
		it := &n.items[i]
		if (it.child == nil && !yield(Entry{it})) || (it.child != nil && !it.child.descend(span, yield)) {
			return false
		}
	}
	return true
}

// Freeze returns the present content, which no later change affects.
func (t *Tree) Freeze() Snapshot {
	t.frozen.Store(true)
	return t.Snapshot
}

// Clone returns an independent tree with the same entries and indexes. The two trees share their nodes until they
// change them, so the time does not depend on the number of entries. No [Journal] tracks the clone. See [Snapshot.In]
// for the view.
func (t *Tree) Clone(view kv.View) *Tree {
	clone := &Tree{Snapshot: t.Freeze().In(view), generation: t.generation}
	clone.freezeNodes()
	clone.gaps.list.Store(t.gaps.list.Load())
	for _, x := range t.indexes {
		clone.indexes = append(clone.indexes, &Index{keyer: x.keyer, tree: clone, entries: x.entries.Clone(view), duplicates: x.duplicates})
	}
	return clone
}

// Range yields the entries in a span. The yield function may modify the tree. Range visits the keys that existed when
// it was called and have not been deleted since, with their current values.
func (t *Tree) Range(span Span, yield func(key string, value []byte) bool) {
	root := t.root
	t.ranged.Store(true)
	t.ranges.Add(1)
	defer t.ranges.Add(-1)
	visit := func(e Entry) bool {
		if t.root == root {
			return yield(e.Key(), e.Value())
		}
		// A key that the nodes of a tree on disk lack has not changed.
		value, inNodes := t.root.get(e.Key())
		switch {
		case t.base == nil:
			return !inNodes || yield(e.Key(), value)
		case !inNodes:
			return yield(e.Key(), e.Value())
		}
		return value == nil || yield(e.Key(), value)
	}
	if t.base == nil {
		root.visit(&span, visit)
	} else {
		t.visitOnDisk(span, visit)
	}
}

// beginChange prepares the tree for a write, and makes the root safe to modify.
func (t *Tree) beginChange() {
	if t.frozen.Load() || (t.ranges.Load() > 0 && t.ranged.Load()) {
		t.freezeNodes()
		t.frozen.Store(false)
		t.ranged.Store(false)
	}
	// This call may raise frozenBelow.
	pinnedBelow := t.pinnedBelow()
	t.sharedBelow = max(t.frozenBelow, pinnedBelow)
	t.generation = max(t.generation, t.sharedBelow)
	if t.root == nil {
		t.root = t.newNode(nil)
	}
	t.own(&t.root)
}

// freezeNodes marks all existing nodes as copy-on-write, for good.
func (t *Tree) freezeNodes() {
	t.generation++
	t.frozenBelow = t.generation
}

// pinnedBelow returns the lowest generation that no [Pin] shares.
func (t *Tree) pinnedBelow() uint64 {
	for last := len(t.pins) - 1; last >= 0; last-- {
		if !t.unpin(t.pins[last]) {
			return t.pins[last].generation + 1
		}
		t.pins = slices.Delete(t.pins, last, last+1)
	}
	return 0
}

func (t *Tree) newNode(items []item) *node { return &node{t.generation, slices.Clone(items)} }

// own makes the node *n safe to modify. If the node may be shared, it is replaced with a copy.
func (t *Tree) own(n **node) *node {
	if (*n).generation < t.sharedBelow {
		*n = t.newNode((*n).items)
	}
	return *n
}

// Changes counts the calls of Set and Delete that have made a difference. A rollback counts too.
func (t *Tree) Changes() uint64 { return t.changes }

// Set adds an entry, or replaces its value.
func (t *Tree) Set(key string, value []byte) {
	var old []byte
	var existed bool
	if t.base == nil {
		old, existed = t.put(key, value)
	} else {
		old, existed = t.change(key, value)
		if !existed {
			old = t.base.get(key)
		}
		existed = old != nil
	}
	if !existed {
		t.len++
	}
	if !existed || !bytes.Equal(old, value) {
		t.changes++
	}
	t.Reach(key)
	t.record(key, old, existed, value)
	for _, x := range t.indexes {
		x.set(key, old, existed, value)
	}
}

// put stores an item in the nodes, and returns the value of the item that it has replaced.
func (t *Tree) put(key string, value []byte) (old []byte, existed bool) {
	t.beginChange()
	old, existed = t.set(t.root, key, value)
	if len(t.root.items) > maxItems {
		t.root = t.newNode([]item{{child: t.root}})
		t.splitIfFull(t.root, 0)
	}
	t.size += len(value) - len(old)
	if !existed {
		t.size += len(key) + itemBytes
	}
	return old, existed
}

func (t *Tree) set(n *node, key string, value []byte) (old []byte, existed bool) {
	switch i, found := n.find(key); {
	case !n.isLeaf():
		old, existed = t.set(t.own(&n.items[i].child), key, value)
		t.splitIfFull(n, i)
	case found:
		old, existed = n.items[i].value, true
		n.items[i].value = value
	default:
		n.items = slices.Insert(n.items, i, item{key: key, value: value})
	}
	return old, existed
}

// splitIfFull halves a child that has too many items. Neither half gets spare capacity, because keys are often inserted
// in ascending order, and then the first half never grows again.
func (t *Tree) splitIfFull(n *node, i int) {
	if all := n.items[i].child.items; len(all) > maxItems {
		left, right := all[:len(all)/2], all[len(all)/2:]
		n.items[i].child = t.newNode(left)
		n.items = slices.Insert(n.items, i+1, item{key: right[0].key, child: t.newNode(right)})
	}
}

// Delete removes an entry, if there is one.
func (t *Tree) Delete(key string) {
	t.Reach(key)
	value, ok := t.Get(key)
	if !ok {
		return
	}
	t.record(key, value, true, nil)
	t.len--
	t.changes++
	if t.base == nil {
		t.remove(key, value)
	} else {
		t.change(key, nil)
	}
	for _, x := range t.indexes {
		x.delete(key, value)
	}
}

// remove takes an item out of the nodes.
func (t *Tree) remove(key string, value []byte) {
	t.beginChange()
	t.delete(t.root, key)
	if len(t.root.items) == 1 && !t.root.isLeaf() {
		t.root = t.root.items[0].child
	}
	t.size -= len(key) + len(value) + itemBytes
}

func (t *Tree) delete(n *node, key string) {
	i, _ := n.find(key)
	if n.isLeaf() {
		n.items = slices.Delete(n.items, i, i+1)
		return
	}
	child := t.own(&n.items[i].child)
	t.delete(child, key)
	if len(child.items) >= minItems {
		return
	}
	i = max(i-1, 0) // merge the underfull child with a neighbor
	left := t.own(&n.items[i].child)
	left.items = append(left.items, n.items[i+1].child.items...)
	n.items = slices.Delete(n.items, i+1, i+2)
	t.splitIfFull(n, i)
}
