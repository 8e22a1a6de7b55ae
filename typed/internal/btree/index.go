package btree

import (
	"fmt"
	"slices"
	"strings"
)

// Keyer defines an [Index]. Its methods depend only on their arguments. No index key may be a prefix of another.
type Keyer interface {
	// Positions returns the index keys of a value, each followed by the value's key in the tree. They are sorted and
	// distinct.
	Positions(key string, value []byte) []string
	// Split splits a position into the index key, and the value's key in the tree.
	Split(position string) (indexKey, key string)
	// Unique reports whether the index keeps track of values that have the same index key.
	Unique() bool
	// Name names the index in messages.
	Name() string
	// Content is equal for two Keyers, also of different programs, only if their other methods, except for Name, give
	// the same results.
	Content() string
}

// Index orders the entries of a [Tree] by keys that are derived from their values. The tree updates its indexes with
// each change, so the content of an index depends only on the tree's entries, and needs no undo log of its own.
//
// A unique index stores duplicates like any other. It only reports them, and the caller decides what to do.
type Index struct {
	keyer Keyer
	tree  *Tree
	// entries maps each position to the value, which it shares with the tree. Looking each value up in the tree would
	// make a range several times slower once the tree exceeds the processor's caches.
	//
	// On disk, the values would be copies, so the index has none. It does not count its entries either.
	entries *Tree
	// duplicates is the number of positions minus the number of distinct index keys. It is 0 unless the index is unique.
	duplicates int
	// collisions holds the positions that were added while their index key was taken, since [Tree.ForgetCollisions].
	collisions []string
}

// Index returns the index that k defines. If the tree lacks that index, Index builds it, which needs exclusive access.
func (t *Tree) Index(k Keyer) *Index {
	for _, x := range t.indexes {
		if x.keyer == k {
			return x
		}
	}
	var x *Index
	switch i := slices.IndexFunc(t.dormant, func(s StoredIndex) bool { return s.Content == k.Content() }); {
	case t.base == nil:
		x = buildIndex(t.Snapshot, k)
	case t.base.prefetch != nil:
		// The command has assigned a Map to another field. End its run, which must not write to the store.
		t.base.disk.check(errRevoked)
	case i < 0:
		x = t.base.disk.buildIndex(t.Snapshot, k)
	default:
		stored := t.dormant[i]
		x = &Index{keyer: k, entries: t.base.disk.Tree(Stored{Range: stored.Range}), duplicates: stored.Duplicates}
		t.dormant = slices.Delete(t.dormant, i, i+1)
	}
	x.tree = t
	t.indexes = append(t.indexes, x)
	return x
}

func buildIndex(s Snapshot, k Keyer) *Index {
	x, items := &Index{keyer: k}, make([]item, 0, s.Len())
	for e := range s.Entries() {
		for _, position := range k.Positions(e.Key(), e.Value()) {
			items = append(items, item{key: position, value: e.Value()})
		}
	}
	slices.SortFunc(items, func(a, b item) int { return strings.Compare(a.key, b.key) })
	for i := 1; i < len(items) && k.Unique(); i++ {
		if indexKey, _ := k.Split(items[i].key); strings.HasPrefix(items[i-1].key, indexKey) {
			x.duplicates++
		}
	}
	x.entries = (&Loader{items: items}).Tree()
	return x
}

// set updates the index after a key of the tree was set to value. old is the key's previous value, if it existed.
func (x *Index) set(key string, old []byte, existed bool, value []byte) {
	var before []string
	if existed {
		before = x.keyer.Positions(key, old)
	}
	after := x.keyer.Positions(key, value)
	for _, position := range before {
		if _, stays := slices.BinarySearch(after, position); !stays {
			x.remove(position)
		}
	}
	for _, position := range after {
		_, stays := slices.BinarySearch(before, position)
		if !x.entries.OnDisk() {
			x.entries.Set(position, value)
		} else if !stays {
			x.entries.change(position, present)
		}
		if !stays && x.keyer.Unique() && x.isShared(position) {
			x.duplicates++
			x.collisions = append(x.collisions, position)
		}
	}
}

// delete updates the index after a key with the value old was deleted from the tree.
func (x *Index) delete(key string, old []byte) {
	for _, position := range x.keyer.Positions(key, old) {
		x.remove(position)
	}
}

func (x *Index) remove(position string) {
	if x.duplicates > 0 && x.isShared(position) {
		x.duplicates--
	}
	if x.entries.OnDisk() {
		x.entries.change(position, nil)
	} else {
		x.entries.Delete(position)
	}
}

// isShared reports whether another position has the same index key as the given one.
func (x *Index) isShared(position string) (shared bool) {
	indexKey, _ := x.keyer.Split(position)
	if x.entries.OnDisk() && x.isKnownAlone(indexKey, position) {
		return false
	}
	check := func(e Entry) bool {
		shared = e.Key() != position
		return !shared
	}
	if x.entries.OnDisk() {
		// An index key that passes from value to value, such as the name of a lock, leaves a deleted position each time.
		x.entries.visitOnDisk(Prefix(indexKey), check)
	} else {
		x.entries.visit(Prefix(indexKey), check)
	}
	return shared
}

// Duplicates returns how many positions would have to be removed from a unique index to leave no duplicate.
func (x *Index) Duplicates() int { return x.duplicates }

// Collides reports whether a unique index has a duplicate that was added since [Tree.ForgetCollisions].
func (x *Index) Collides() bool {
	return slices.ContainsFunc(x.collisions, func(position string) bool {
		_, present := x.entries.Get(position)
		return present && x.isShared(position)
	})
}

// ForgetCollisions makes [Index.Collides] ignore the present duplicates, in all indexes of the tree.
func (t *Tree) ForgetCollisions() {
	for _, x := range t.indexes {
		x.ForgetCollisions()
	}
}

// ForgetCollisions makes [Index.Collides] ignore the present duplicates.
func (x *Index) ForgetCollisions() { x.collisions = nil }

// Range yields the positions in a span, and their values. See [Tree.Range] for the effect of changes during the
// iteration. expected is how many positions the caller will probably take, or 0 if that is unknown.
func (x *Index) Range(span Span, expected int, yield func(position string, value []byte) bool) {
	if !x.entries.OnDisk() {
		x.entries.Range(span, yield)
		return
	}
	values := valueReader{index: x, span: span, expected: expected}
	x.entries.Range(span, func(position string, _ []byte) bool {
		value := values.at(position)
		if value == nil {
			x.tree.base.disk.check(fmt.Errorf("the index %s has an entry that its Map lacks", x.keyer.Name()))
		}
		return yield(position, value)
	})
}

// Positions is like [Index.Range], but reads no values.
func (x *Index) Positions(span Span, yield func(position string) bool) {
	x.entries.Range(span, func(position string, _ []byte) bool { return yield(position) })
}

// First takes any of a value's positions in a span, and returns the one that a range over the span visits first.
func (x *Index) First(span Span, position string, value []byte) string {
	_, key := x.keyer.Split(position)
	for _, other := range x.keyer.Positions(key, value) {
		if span.contains(other) && span.precedes(other, position) {
			position = other
		}
	}
	return position
}
