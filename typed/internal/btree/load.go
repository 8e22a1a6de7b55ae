package btree

import "container/heap"

// loadedItems is the maximum number of items that a [Loader] puts into one node. It is below maxItems, so that the
// first inserts don't split the node.
const loadedItems = 48

// Loader builds a tree from many entries, which may be added in any order. If they form a few ascending runs, as in a
// snapshot, building takes linear time. Each node is allocated once.
type Loader struct {
	items []item
	// runs divides l.items into sorted sequences. It holds each position at which a key is not greater than the
	// previous key.
	runs []int
}

// NewLoader returns a loader with room for n entries.
func NewLoader(n int) *Loader { return &Loader{items: make([]item, 0, n)} }

// Add adds an entry.
func (l *Loader) Add(key string, value []byte) {
	if n := len(l.items); n > 0 && key <= l.items[n-1].key {
		l.runs = append(l.runs, n)
	}
	l.items = append(l.items, item{key: key, value: value})
}

// Tree returns the tree, or nil if a key was added twice.
func (l *Loader) Tree() *Tree {
	t := &Tree{Snapshot: Snapshot{len: len(l.items)}}
	if t.len == 0 {
		return t
	}
	var left runs
	from := 0
	for _, to := range append(l.runs, t.len) {
		left, from = append(left, l.items[from:to]), to
	}
	heap.Init(&left)
	twice := false
	level := nodesOf(t.len, func(leaf []item) {
		for i := range leaf {
			leaf[i] = left.take()
			twice = twice || (len(left) > 0 && left[0][0].key == leaf[i].key)
		}
	})
	if twice {
		return nil
	}
	level[0].key = "" // the first leaf is also responsible for all smaller keys
	for len(level) > 1 {
		children := level
		level = nodesOf(len(children), func(inner []item) { children = children[copy(inner, children):] })
	}
	t.root = level[0].child
	return t
}

// nodesOf builds one level of the tree. It spreads n items evenly over new nodes, and calls fill to populate each node.
// It returns one parent item for each new node.
func nodesOf(n int, fill func([]item)) []item {
	level := make([]item, (n+loadedItems-1)/loadedItems)
	for i := range level {
		items := make([]item, n/(len(level)-i))
		fill(items)
		level[i], n = item{key: items[0].key, child: &node{items: items}}, n-len(items)
	}
	return level
}

// runs is a heap of non-empty ascending runs, ordered by their first keys.
type runs [][]item

// take removes and returns the item with the smallest key among all the sorted sequences in r.
func (r *runs) take() item {
	first := &(*r)[0]
	least := (*first)[0]
	*first = (*first)[1:]
	if len(*first) == 0 {
		heap.Pop(r)
	} else {
		heap.Fix(r, 0)
	}
	return least
}

func (r runs) Len() int           { return len(r) }
func (r runs) Less(i, j int) bool { return r[i][0].key < r[j][0].key }
func (r runs) Swap(i, j int)      { r[i], r[j] = r[j], r[i] }
func (r *runs) Push(run any)      { *r = append(*r, run.([]item)) }

func (r *runs) Pop() any {
	*r = (*r)[:len(*r)-1]
	return nil
}
