package member

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/raft"
)

type waiter struct{ at raft.LogID }

func TestQueueIsAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var u queue[*waiter]
		model := map[uint64]*waiter{}
		var ids []uint64
		for range rapid.IntRange(1, 15).Draw(t, "steps") {
			if rapid.Bool().Draw(t, "add") {
				for range rapid.IntRange(1, 3*compactAt).Draw(t, "n") {
					w := &waiter{}
					id := u.add(w)
					if model[id] != nil {
						t.Fatalf("id %d was given before", id)
					}
					model[id] = w
					ids = append(ids, id)
				}
				continue
			}
			for range rapid.IntRange(0, len(ids)).Draw(t, "n") { // mostly in order, as the core answers
				i := min(rapid.SampledFrom([]int{0, 0, 0, 1, 7}).Draw(t, "i"), len(ids)-1)
				if w := u.remove(ids[i]); w != model[ids[i]] {
					t.Fatalf("id %d has another waiter", ids[i])
				}
				delete(model, ids[i])
				ids = slices.Delete(ids, i, i+1)
			}
			if u.len() != len(ids) {
				t.Fatalf("length is %d, want %d", u.len(), len(ids))
			}
		}
		left := u.drain()
		if len(left) != len(ids) || u.len() != 0 {
			t.Fatalf("%d are left, want %d", len(left), len(ids))
		}
		for i, w := range left {
			if w != model[ids[i]] {
				t.Fatalf("id %d has another waiter", ids[i])
			}
		}
	})
}

func TestPlacesAreSorted(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var p places[*waiter]
		var model []*waiter // in order of index, and of coming
		take := func(until raft.Index) {
			for len(model) > 0 && model[0].at.Index <= until {
				if _, w, _ := p.next(until); w != model[0] {
					t.Fatalf("wrong waiter up to index %d", until)
				}
				model = model[1:]
			}
			if _, _, ok := p.next(until); ok {
				t.Fatalf("one too many up to index %d", until)
			}
		}
		next := raft.Index(0)
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			switch rapid.IntRange(0, 9).Draw(t, "step") {
			case 0:
				take(raft.Index(rapid.Uint64Range(0, uint64(next)).Draw(t, "until")))
			case 1:
				term := raft.Term(rapid.Uint64Range(1, 3).Draw(t, "term"))
				above := raft.Index(rapid.Uint64Range(0, uint64(next)).Draw(t, "above"))
				gone := func(w *waiter) bool { return w.at.Term <= term && w.at.Index > above }
				var want []*waiter
				for _, w := range model {
					if gone(w) {
						want = append(want, w)
					}
				}
				model = slices.DeleteFunc(model, gone)
				if got := p.removeUncommitted(term, above); !slices.Equal(got, want) {
					t.Fatalf("lost %d, want %d", len(got), len(want))
				}
			default:
				w := &waiter{at: raft.LogID{Term: raft.Term(rapid.Uint64Range(1, 3).Draw(t, "term"))}}
				next += raft.Index(rapid.Uint64Range(1, 3).Draw(t, "gap"))
				back := rapid.SampledFrom([]raft.Index{0, 0, 0, 0, 2, 20}).Draw(t, "back")
				w.at.Index = next - min(back, next)
				p.add(w.at, w)
				model = append(model, w)
				slices.SortStableFunc(model, func(a, b *waiter) int {
					return cmp.Compare(a.at.Index, b.at.Index)
				})
			}
		}
		if left := p.drain(); !slices.Equal(left, model) {
			t.Fatalf("%d are left, want %d", len(left), len(model))
		}
	})
}
