package btree

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// pair is a tree, and a Go map that is changed alike.
type pair struct {
	*rand.Rand
	tree  Tree
	model map[string]string
	keys  int // how many different ones there are
}

func newPair(seed uint64, keys int) *pair {
	return &pair{Rand: rand.New(rand.NewPCG(seed, 0)), model: map[string]string{}, keys: keys}
}

// key may return the empty one.
func (p *pair) key() string { return strings.TrimPrefix(fmt.Sprint(p.IntN(p.keys)), "0") }

// change sets or deletes a key. Of 100 changes, so many set one.
func (p *pair) change(sets int) {
	if key := p.key(); p.IntN(100) < sets {
		p.model[key] = fmt.Sprint(p.Uint32())
		p.tree.Set(key, []byte(p.model[key]))
	} else {
		p.delete(key)
	}
}

func (p *pair) delete(key string) {
	delete(p.model, key)
	p.tree.Delete(key)
}

// requireSound checks the content and the structure, and returns the height.
func requireSound(t *testing.T, s Snapshot, want map[string]string) (height int) {
	t.Helper()
	var keys []string
	for e := range s.Entries() {
		keys = append(keys, e.Key())
		if got, _ := s.Get(e.Key()); string(got) != want[e.Key()] || string(e.Value()) != string(got) {
			t.Fatalf("%q is %q and %q, want %q", e.Key(), got, e.Value(), want[e.Key()])
		}
	}
	require.True(t, slices.Equal(slices.Sorted(maps.Keys(want)), keys))
	require.Equal(t, len(want), s.Len())
	for level := []*node{s.root}; len(level) > 0 && level[0] != nil; height++ {
		var next []*node
		for _, n := range level {
			if len(n.items) > maxItems || (n != s.root && len(n.items) < minItems) ||
				n.isLeaf() != level[0].isLeaf() {
				t.Fatalf("a node of level %d has %d items; leaf: %v", height, len(n.items), n.isLeaf())
			}
			for _, it := range n.items {
				next = append(next, it.child)
			}
		}
		level = next
	}
	return height
}

func TestSnapshotsMatchAGoMapModel(t *testing.T) {
	tallest := 0
	for seed, keys := range []int{20, 200, 2000, 12_000} {
		p, frozen := newPair(uint64(seed), keys), map[Snapshot]map[string]string{}
		freeze := func(oneIn int) {
			if p.IntN(oneIn) == 0 {
				frozen[p.tree.Freeze()] = maps.Clone(p.model)
			}
		}
		for _, sets := range []int{95, 40} {
			for range keys / 2 {
				p.change(sets)
				freeze(keys / 6)
			}
			tallest = max(tallest, requireSound(t, p.tree.Snapshot, p.model))
		}
		left := slices.Sorted(maps.Keys(p.model))
		p.Shuffle(len(left), func(i, j int) { left[i], left[j] = left[j], left[i] })
		for _, key := range left {
			p.delete(key)
			freeze(keys / 10)
		}
		require.Equal(t, 1, requireSound(t, p.tree.Snapshot, nil))
		for s, want := range frozen {
			requireSound(t, s, want)
		}
	}
	require.Equal(t, 3, tallest)
}

func TestARangeYieldsTheKeysThatRemainWithTheirPresentValues(t *testing.T) {
	for seed := range uint64(40) {
		p := newPair(seed, 2000)
		for range p.IntN(500) {
			p.change(90)
		}
		var run func(depth int)
		run = func(depth int) {
			from, descending, changes := p.key(), p.IntN(2) == 0, p.IntN(3)
			left := slices.DeleteFunc(slices.Sorted(maps.Keys(p.model)),
				func(key string) bool { return key < from != descending })
			if descending {
				slices.Reverse(left)
			}
			skipDeleted := func() {
				for len(left) > 0 && p.model[left[0]] == "" {
					left = left[1:]
				}
			}
			span := Span{From: from}
			if descending {
				span = Span{Before: from, Bounded: true, Descending: true}
			}
			p.tree.Range(span, func(key string, value []byte) bool {
				skipDeleted()
				if len(left) == 0 || key != left[0] || string(value) != p.model[key] {
					t.Fatalf("seed %d: got %q = %q, and %q are left", seed, key, value, left)
				}
				left = left[1:]
				for range changes {
					p.change(50)
				}
				if depth == 0 && p.IntN(100) == 0 {
					run(1)
				}
				return true
			})
			skipDeleted()
			require.Empty(t, left, "seed %d", seed)
		}
		run(0)
		requireSound(t, p.tree.Snapshot, p.model)
	}
}

func TestARangeThatHasEndedCostsNoCopy(t *testing.T) {
	var tree Tree
	tree.Set("a", nil)
	root := tree.root
	tree.Range(Span{}, func(string, []byte) bool { return false })
	tree.Set("b", nil)
	require.Same(t, root, tree.root)
}

func TestALoadedTreeIsLikeAnyOther(t *testing.T) {
	for seed, n := range []int{0, 1, loadedItems, loadedItems + 1, 500, loadedItems*loadedItems + 1} {
		for order, compare := range map[string]func(a, b string) int{
			"ascending":  strings.Compare,
			"descending": func(a, b string) int { return strings.Compare(b, a) },
			"by length":  func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) },
		} {
			p, l := newPair(uint64(seed), 5000), NewLoader(0)
			for len(p.model) < n {
				p.model["5"+p.key()] = order // most later keys are smaller or greater than all of these
			}
			keys := slices.SortedFunc(maps.Keys(p.model), compare)
			for _, key := range keys {
				l.Add(key, []byte(order))
			}
			p.tree.Snapshot = l.Tree().Snapshot
			loaded, was := p.tree.Freeze(), maps.Clone(p.model)
			for i := range 1000 {
				p.change(90)
				if i < n && i%3 > 0 {
					p.delete(keys[i])
				}
			}
			requireSound(t, p.tree.Snapshot, p.model)
			requireSound(t, loaded, was)
			if n > 0 {
				l.Add(keys[p.IntN(n)], nil)
				require.Nil(t, l.Tree(), "a key is there twice")
			}
		}
	}
}
