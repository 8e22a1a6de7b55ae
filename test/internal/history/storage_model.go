package history

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// model computes each state of a [Shop] in sorted slices, without any fault. A command reports each of its runs, also on
// trial, so the states form a tree. The checkers find out from the callers' results which branch was committed.
//
// The model has a lock of its own, because commands call it while they hold their member's locks.
type model struct {
	mu    sync.Mutex
	steps map[uint64]*step
	// runs lists the steps of each order, by the order's ID.
	runs      map[int][]*step
	delivered map[uint64]bool
}

// step is the state after one run of an order, as if the order had succeeded. It is never modified.
type step struct {
	// id is a hash of the parent's id, the order, and the index and time of its entry. The empty state has the id 0.
	id     uint64
	parent *step
	depth  int
	index  raft.Index
	time   time.Time
	order  Order
	seen   uint64

	stock, spare  goTable[string, Article]
	queue, timers goTable[int, int]
}

func newModel() *model {
	return &model{steps: map[uint64]*step{0: {}}, runs: map[int][]*step{}, delivered: map[uint64]bool{}}
}

// noteRun returns the id of the step that follows from running an order after the given step.
func (m *model) noteRun(after uint64, e raft.Entry, o Order) uint64 {
	if isOnStack(readInPrefetch.function) {
		// Nobody may ever see the result of this run, so return the id of no step.
		return 1
	}
	id := after
	for _, n := range []uint64{uint64(o.ID), uint64(e.Index), uint64(e.Time.UnixNano())} {
		id = checkers.Mix(id + n + 1)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.steps[after]; p != nil && m.steps[id] == nil {
		s := &step{id: id, parent: p, depth: p.depth + 1, index: e.Index, time: e.Time, order: o,
			stock: slices.Clone(p.stock), spare: slices.Clone(p.spare), queue: slices.Clone(p.queue), timers: slices.Clone(p.timers)}
		s.seen = o.run(s.tables(), e.Time)
		m.steps[id], m.runs[o.ID] = s, append(m.runs[o.ID], s)
	}
	return id
}

func (m *model) noteDelivered(events []typed.Event[uint64]) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range events {
		m.delivered[e.Value] = true
	}
}

func (m *model) isDelivered(s *step) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.delivered[s.id]
}

// step returns the step with the given id, or nil.
func (m *model) step(id uint64) *step {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.steps[id]
}

func (m *model) runsOf(o Order) []*step {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.runs[o.ID])
}

// allSteps returns all steps, in the order of their indexes.
func (m *model) allSteps() []*step {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.SortedFunc(maps.Values(m.steps), func(a, b *step) int { return cmp.Compare(a.index, b.index) })
}

func (s *step) String() string {
	return fmt.Sprintf("step %d (order %d, %q, at index %d)", s.depth, s.order.ID, s.order.Kind, s.index)
}

func (s *step) tables() tables {
	return tables{&s.stock, &s.spare, &s.queue, &s.timers, func() { s.stock, s.spare = s.spare, s.stock }}
}

// since yields s and its ancestors that are deeper than the given step, the deepest first.
func (s *step) since(earlier *step) iter.Seq[*step] {
	return func(yield func(*step) bool) {
		for at := s; at.depth > earlier.depth && yield(at); {
			at = at.parent
		}
	}
}

// includes reports whether other is s or one of its ancestors.
func (s *step) includes(other *step) bool {
	for s.depth > other.depth {
		s = s.parent
	}
	return s == other
}

// indexes returns what Inventory.Indexes must be in a release that has indexes.
func (s *step) indexes() (all []string) {
	for _, field := range []func(Article) int{func(a Article) int { return a.Serial }, func(a Article) int { return a.Shelf }} {
		sorted := slices.Clone(s.stock)
		slices.SortStableFunc(sorted, func(a, b goEntry[string, Article]) int { return field(a.value) - field(b.value) })
		var keys []string
		for _, e := range sorted {
			keys = append(keys, fmt.Sprint(e.key, e.value))
		}
		all = append(all, fmt.Sprint(keys))
	}
	return all
}

// duplicates returns the articles in stock that share their serial number with another.
func (s *step) duplicates() goTable[string, Article] {
	holders := map[int]int{}
	for _, e := range s.stock {
		holders[e.value.Serial]++
	}
	return filter(s.stock, func(e goEntry[string, Article]) bool { return holders[e.value.Serial] > 1 })
}

// addsDuplicate reports whether the step has given an article a serial number that another article has.
func (s *step) addsDuplicate() bool {
	return slices.ContainsFunc(s.duplicates(), func(e goEntry[string, Article]) bool {
		old, existed := s.parent.stock.get(e.key)
		return !existed || old.Serial != e.value.Serial
	})
}

// goTable is a [table] in a sorted slice.
type goTable[K cmp.Ordered, V any] []goEntry[K, V]

type goEntry[K, V any] struct {
	key   K
	value V
}

func (t *goTable[K, V]) find(key K) (int, bool) {
	return slices.BinarySearchFunc(*t, key, func(e goEntry[K, V], key K) int { return cmp.Compare(e.key, key) })
}

func (t *goTable[K, V]) get(key K) (value V, ok bool) {
	i, ok := t.find(key)
	if ok {
		value = (*t)[i].value
	}
	return value, ok
}

func (t *goTable[K, V]) set(key K, value V) {
	t.Delete(key)
	i, _ := t.find(key)
	*t = slices.Insert(*t, i, goEntry[K, V]{key, value})
}

// Delete implements [table].
func (t *goTable[K, V]) Delete(key K) {
	if i, ok := t.find(key); ok {
		*t = slices.Delete(*t, i, i+1)
	}
}

// Len implements [table].
func (t *goTable[K, V]) Len() int { return len(*t) }

func (t *goTable[K, V]) clear() { *t = nil }

// scan follows the rules of typed.Map.All for a loop that changes the table.
func (t *goTable[K, V]) scan(s span[K]) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		entries := filter(*t, func(e goEntry[K, V]) bool { return !s.bounded || (s.from <= e.key && e.key < s.before) })
		if s.descending {
			slices.Reverse(entries)
		}
		for _, e := range entries {
			if value, ok := t.get(e.key); ok && !yield(e.key, value) {
				return
			}
		}
	}
}
