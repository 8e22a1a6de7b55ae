package typed_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/typed"
)

// This file compares List and Count with the model of index_model_test.go. They run in queries of a member, and so on the
// copies of typed.Isolated.

// partSearch is the seed from which both the query and the model draw a range and its filters.
type partSearch uint64

func (s partSearch) draw() (partListing, []partFilter) {
	d := partDice{rand.New(rand.NewPCG(uint64(s), 0))}
	return oneOf(d, partOrders...).listing(d), slices.Concat(
		keyIf(d.IntN(3) == 0, func(key partKey, _ part) bool { return key.Slot >= 0 }),
		keyIf(d.IntN(3) == 0, func(_ partKey, p part) bool { return !p.Deleted }))
}

func (s partSearch) want(m depotModel) []part {
	l, filters := s.draw()
	return slices.DeleteFunc(append([]part{}, l.want(m)...), func(p part) bool {
		return slices.ContainsFunc(filters, func(passes partFilter) bool { return !passes(p.Key, p) })
	})
}

type partRequest struct {
	Search partSearch
	Cursor typed.Cursor
	Limit  int
}

var (
	listParts = typed.Query(depotApp, "list", func(d *depot, r partRequest) (partPage, error) {
		l, filters := r.Search.draw()
		return l.list(d, r.Cursor, r.Limit, filters)
	})
	countParts = typed.Query(depotApp, "count", func(d *depot, s partSearch) (int, error) {
		l, filters := s.draw()
		return l.count(d, filters), nil
	})
)

func TestListingsMatchAModel(t *testing.T) {
	slow.Test(t)
	for seed := range *indexSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("replay: go test ./typed -run 'TestListingsMatchAModel/^%d$' -index-seeds %d", seed, seed+1)
				}
			})
			t.Run("memory", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { browseDepot(t, seed, nil) }) })
			t.Run("disk", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { browseDepot(t, seed, &kvtest.Disk{}) }) })
		})
	}
}

// depotBrowser changes and lists the parts of one member.
type depotBrowser struct {
	t      *testing.T
	dice   partDice
	member *node.Node
	model  depotModel
}

func browseDepot(t *testing.T, seed uint64, disk *kvtest.Disk) {
	b := depotBrowser{t, partDice{rand.New(rand.NewPCG(seed, 0))}, startAlone(t, depotApp, disk), depotModel{}}
	for round := range 80 {
		search := partSearch(b.dice.Uint64())
		b.wander(search)
		b.edit(nil)
		if round%8 == 7 {
			// On disk, this moves the changes into the store.
			must(b.member.Snapshot(t.Context()))
			b.goBackDuringEdits(search)
		}
	}
}

// edit runs a random command, and deletes the parts that it may have changed from unchanged.
func (b *depotBrowser) edit(unchanged depotModel) {
	edits := b.dice.edits(b.model)
	for i, p := range edits.Set {
		// The keys of large values are cached.
		edits.Set[i].Note = oneOf(b.dice, p.Note, map[string]int{strings.Repeat("x", 1100): 1})
		delete(unchanged, p.Key)
	}
	next, want := b.model.after(edits)
	_, err := editParts.Do(b.t.Context(), b.member, edits)
	require.ErrorIs(b.t, err, want)
	b.model = next
	maps.DeleteFunc(unchanged, func(key partKey, _ part) bool {
		_, kept := next[key]
		return !kept
	})
}

func (b *depotBrowser) list(s partSearch, cursor typed.Cursor, limit int) partPage {
	page := must(listParts.Do(b.t.Context(), b.member, partRequest{s, cursor, limit}))
	require.Len(b.t, page.Keys, len(page.Items))
	for i, p := range page.Items {
		require.Equal(b.t, p.Key, page.Keys[i])
	}
	return page
}

// wander turns pages of random sizes in random directions, while nothing changes.
func (b *depotBrowser) wander(s partSearch) {
	want := s.want(b.model)
	require.Equal(b.t, len(want), must(countParts.Do(b.t.Context(), b.member, s)))
	var page partPage
	from, to := 0, 0
	for range 10 {
		limit, cursor := 1+b.dice.IntN(1+len(want)/2), page.Next
		if page.Prev != "" && (page.Next == "" || b.dice.IntN(2) == 0) {
			cursor, from, to = page.Prev, max(from-limit, 0), from
		} else {
			from, to = to, min(to+limit, len(want))
		}
		page = b.list(s, cursor, limit)
		require.Equal(b.t, want[from:to], page.Items)
		require.Equal(b.t, from > 0, page.Prev != "", "whether there is a previous page")
		require.Equal(b.t, to < len(want), page.Next != "", "whether there is a next page")
		if to-from == len(want) {
			return
		}
	}
}

// goBackDuringEdits reads from the last page to the first, and must see each unchanged part once.
func (b *depotBrowser) goBackDuringEdits(s partSearch) {
	page := b.list(s, "", 7)
	for page.Next != "" {
		page = b.list(s, page.Next, 7)
	}
	got, unchanged := page.Items, maps.Clone(b.model)
	for page.Prev != "" {
		b.edit(unchanged)
		page = b.list(s, page.Prev, 1+b.dice.IntN(15))
		got = append(page.Items, got...)
	}
	require.Equal(b.t, s.want(unchanged), slices.DeleteFunc(got, func(p part) bool {
		_, ok := unchanged[p.Key]
		return !ok
	}))
}
