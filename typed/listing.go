package typed

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Listing is a [Page] that also has the keys of its values, and leads back to the previous page. It comes from [Map.List]
// or [IndexOf.List], and a query may return it as it is. The guarantees of a Page hold in both directions.
type Listing[K, V any] struct {
	// Keys[i] is the key of Items[i] in the Map.
	Keys []K `json:"keys"`
	// Items is in the order of the Range, also after going back.
	Items []V `json:"items"`
	// Prev is the cursor for the values before Items, and is empty if there are none. Only List accepts it.
	Prev Cursor `json:"prev,omitempty"`
	// Next is the cursor for the values after Items, and is empty if there are none.
	Next Cursor `json:"next,omitempty"`
}

// List returns at most limit entries whose keys are in r, and that pass all filters. Pass the empty cursor for the first
// page, and then the Next or the Prev of a [Listing], or the Next of a [Page]. List fails only with [ErrPage].
//
// List reads until the page is full, so it may decode all values in r if few of them pass. A filter must not change the
// state, and a nil filter is ignored. A cursor does not record the filters, and stays valid with others.
func (m *Map[K, V]) List(r Range[K], cursor Cursor, limit int, filters ...func(K, V) bool) (Listing[K, V], error) {
	return m.list(nil, r.keys, cursor, limit, filters)
}

// Count returns the number of entries whose keys are in r, and that pass all filters. It visits each key in r, but
// decodes no value unless a filter is not nil. For all entries, [Map.Len] is faster.
func (m *Map[K, V]) Count(r Range[K], filters ...func(K, V) bool) int {
	return m.count(nil, r.keys, filters)
}

// List is like [Map.List], for the entries that [IndexOf.Range] yields.
func (x *IndexOf[I, S, K, V]) List(
	state *S, r Range[I], cursor Cursor, limit int, filters ...func(K, V) bool,
) (Listing[K, V], error) {
	return x.in(state).list(x.index, r.keys, cursor, limit, filters)
}

// Count is like [Map.Count], for the entries that [IndexOf.Range] yields.
func (x *IndexOf[I, S, K, V]) Count(state *S, r Range[I], filters ...func(K, V) bool) int {
	return x.in(state).count(x.index, r.keys, filters)
}

// list returns a page of the entries that r selects from the index x, or from the Map itself if x is nil.
func (m *Map[K, V]) list(x *pack.Index, r pack.Range, cursor Cursor, limit int, filters []func(K, V) bool) (Listing[K, V], error) {
	var key K
	var value V
	room := m.roomForPage(limit)
	l := Listing[K, V]{Keys: make([]K, 0, room), Items: make([]V, 0, room)}
	s := pack.Selection{Table: &m.table, Index: x, Range: r, Key: &key, Value: &value, Filter: allOf(filters, &key, &value)}
	links, err := s.List(string(cursor), limit, func() { l.Keys, l.Items = append(l.Keys, key), append(l.Items, value) })
	if err != nil {
		return Listing[K, V]{}, fmt.Errorf("%w: %w", ErrPage, err)
	}
	if links.Backward {
		slices.Reverse(l.Keys)
		slices.Reverse(l.Items)
	}
	l.Prev, l.Next = Cursor(links.Prev), Cursor(links.Next)
	return l, nil
}

// count counts the entries that r selects from the index x, or from the Map itself if x is nil.
func (m *Map[K, V]) count(x *pack.Index, r pack.Range, filters []func(K, V) bool) int {
	var key K
	var value V
	s := pack.Selection{Table: &m.table, Index: x, Range: r, Key: &key, Value: &value, Filter: allOf(filters, &key, &value)}
	return s.Count()
}

// allOf returns a function that reports whether *key and *value pass all filters. It returns nil if all filters are nil.
func allOf[K, V any](filters []func(K, V) bool, key *K, value *V) func() bool {
	if !slices.ContainsFunc(filters, func(f func(K, V) bool) bool { return f != nil }) {
		return nil
	}
	return func() bool {
		for _, passes := range filters {
			if passes != nil && !passes(*key, *value) {
				return false
			}
		}
		return true
	}
}
