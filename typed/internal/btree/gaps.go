package btree

import (
	"iter"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
)

// gaps remembers spans of a tree on disk in which all keys are deleted. A deleted key stays among the tree's changes
// until the next checkpoint, and in the store until a compaction. A queue, whose commands read and delete its first
// entry, would otherwise step over all those keys each time.
//
// gaps is only a cache, and changes no result.
type gaps struct {
	// list holds disjoint spans in ascending order. It is replaced instead of modified, because concurrent queries add
	// gaps too.
	list atomic.Pointer[[]gap]
	// mu orders fill with the gaps that copies of the tree pass on.
	mu sync.Mutex
	// fills counts the calls of fill.
	fills uint64
	// original is nil unless the tree is the result of [Pin.Copy].
	original *gaps
}

// follow makes g the gaps of a copy that never changes. A copy is short-lived, so it passes on the gaps that it finds.
func (g *gaps) follow(original *gaps) {
	g.list.Store(original.list.Load())
	g.original, g.fills = original, original.fills
}

// gap is the keys k with from <= k < before.
type gap struct{ from, before string }

const (
	// minGapKeys is how many deleted keys in a row are worth a gap. Jumping over a gap costs a seek in the store.
	minGapKeys = 32
	maxGaps    = 256
)

func (g *gaps) load() []gap {
	if list := g.list.Load(); list != nil {
		return *list
	}
	return nil
}

// endingAfter returns the position of the first gap that has key, or begins after it.
func endingAfter(list []gap, key string) int {
	return sort.Search(len(list), func(i int) bool { return list[i].before > key })
}

// replace stores a list in which the given gaps take the place of list[i:j]. If that list would be too long, it forgets
// all other gaps.
func (g *gaps) replace(list []gap, i, j int, with ...gap) {
	with = slices.DeleteFunc(with, func(p gap) bool { return p.from >= p.before })
	if len(list) < maxGaps {
		with = slices.Concat(list[:i], with, list[j:])
	}
	g.list.Store(&with)
}

func (g *gaps) add(added gap) {
	list := g.load()
	i := endingAfter(list, added.from)
	j := i
	for ; j < len(list) && list[j].from <= added.before; j++ {
		added = gap{min(added.from, list[j].from), max(added.before, list[j].before)}
	}
	g.replace(list, i, j, added)
	if o := g.original; o != nil {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.fills == g.fills {
			o.add(added)
		}
	}
}

// fill records that the tree has the key. It needs exclusive access.
func (g *gaps) fill(key string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.fills++
	list := g.load()
	if i := endingAfter(list, key); i < len(list) && list[i].from <= key {
		g.replace(list, i, i+1, gap{list[i].from, key}, gap{successor(key), list[i].before})
	}
}

// around yields the parts of a span that lie between the present gaps, in the span's direction. Some may be empty.
func (g *gaps) around(span Span) iter.Seq[Span] {
	list := g.load()
	list = list[endingAfter(list, span.From):]
	list = list[:sort.Search(len(list), func(i int) bool { return span.Bounded && list[i].from >= span.Before })]
	return func(yield func(Span) bool) {
		for step := range len(list) + 1 {
			// The part with the number i lies before list[i].
			i, part := step, span
			if span.Descending {
				i = len(list) - step
			}
			if i > 0 {
				part.StartAt(list[i-1].before)
			}
			if i < len(list) {
				part.StopAt(list[i].from)
			}
			if !yield(part) {
				return
			}
		}
	}
}

// visitOnDisk is like [Snapshot.visit], but jumps over the tree's gaps, and records new ones.
func (t *Tree) visitOnDisk(span Span, yield func(Entry) bool) {
	s, fills := t.Snapshot, t.gaps.fills
	// The current run of deleted keys begins after the last yielded key, if there is one, and ends with lastDeleted.
	var lastYielded, lastDeleted string
	yielded, deleted := false, 0
	endRun := func() {
		// A key that yield has set may be inside the run.
		if deleted >= minGapKeys && t.gaps.fills == fills {
			run := span
			if yielded {
				run.SkipThrough(lastYielded)
			}
			t.gaps.add(run.through(lastDeleted))
		}
		deleted = 0
	}
	for part := range t.gaps.around(span) {
		more := s.merge(&part, func(key string) { lastDeleted, deleted = key, deleted+1 }, func(e Entry) bool {
			endRun()
			lastYielded, yielded = e.Key(), true
			return yield(e)
		})
		if !more {
			return
		}
	}
	endRun()
}

// through returns the keys that a visit of the span passes up to and including last.
func (s Span) through(last string) gap {
	switch {
	case !s.Descending:
		return gap{s.From, successor(last)}
	case s.Bounded:
		return gap{last, s.Before}
	}
	// A gap needs an upper bound. Nearly all keys are below this one.
	return gap{last, "\xff\xff\xff\xff\xff\xff\xff\xff\xff"}
}
