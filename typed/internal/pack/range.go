package pack

import (
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/btree"
)

// Range is the non-generic implementation of typed.Range. Its keys are pointers, and nil means no restriction.
type Range struct {
	// Like selects the keys that match it in the way that Match says.
	Like  any
	Match Match
	// Leading is the number of fields that [MatchLeading] compares.
	Leading int
	// From and Before hold the lower and the upper bounds, which all apply.
	From, Before []any
	Reverse      bool
}

// Match says how the keys of a [Range] resemble its key Like.
type Match uint8

const (
	// MatchEqual selects the key itself.
	MatchEqual Match = iota
	// MatchLeading selects the keys that have the same leading fields.
	MatchLeading
	// MatchPrefix selects the strings that begin with the key.
	MatchPrefix
)

// span returns the positions that r selects in the index x, or the keys that it selects in a table if x is nil.
func (r Range) span(x *Index) btree.Span {
	span := r.matching(x)
	for _, first := range r.From {
		span.StartAt(positionOf(x, first))
	}
	for _, limit := range r.Before {
		span.StopAt(positionOf(x, limit))
	}
	return span
}

// matching is like [Range.span], but ignores the bounds From and Before.
func (r Range) matching(x *Index) (span btree.Span) {
	switch {
	case r.Like == nil:
	case r.Match == MatchPrefix && x == nil:
		span = btree.Prefix(positionOf(x, r.Like))
	case r.Match == MatchPrefix:
		whole := positionOf(x, r.Like)
		span = btree.Prefix(whole[:len(whole)-len(terminator)])
	case r.Match == MatchLeading:
		span = r.leading(x)
	case x == nil:
		span = btree.Only(positionOf(x, r.Like))
	default:
		span = btree.Prefix(positionOf(x, r.Like))
	}
	span.Descending = r.Reverse
	return span
}

func (r Range) leading(x *Index) btree.Span {
	key := reflect.ValueOf(r.Like).Elem()
	k := keyTypeOf(key.Type())
	if r.Leading < 0 || r.Leading > len(k.parts) {
		panic(fmt.Sprintf("typed.Leading: a %v does not have %d fields", key.Type(), r.Leading))
	}
	if r.Leading == len(k.parts) {
		return Range{Like: r.Like}.matching(x)
	}
	return btree.Prefix(string(k.append(nil, key, r.Leading)))
}

// mayRepeat reports whether r can select several positions of one entry in the index x.
func (r Range) mayRepeat(x *Index) bool {
	return x.list != nil && (r.Like == nil || r.Match != MatchEqual)
}

// positionOf encodes *key as a key of the index x, or as a key of a table if x is nil.
func positionOf(x *Index, key any) string {
	v := reflect.ValueOf(key).Elem()
	if x == nil {
		return treeKey(v)
	}
	return string(x.key.append(make([]byte, 0, 64), v, len(x.key.parts)))
}

// Range decodes each entry that r selects into *key and *value, and calls yield. It reads the index x, or the table
// itself if x is nil. See [btree.Tree.Range] for the effect of changes during the iteration.
func (t *Table) Range(x *Index, r Range, key, value any, yield func() bool) {
	t.scan(x, r, nil, 0, func(_, stored string, b []byte) bool {
		t.load(stored, b, key, value)
		return yield()
	})
}

// smallValueBytes is the size up to which [Table.scan] may derive all keys of a value again for each of them.
const smallValueBytes = 1 << 10

// scan yields the entries that r selects, and their positions. If after is not nil, it begins after that position. An
// entry that has several positions in r is yielded only at the first. See [btree.Index.Range] for expected.
func (t *Table) scan(x *Index, r Range, after *string, expected int, yield func(position, key string, value []byte) bool) {
	whole := r.span(x)
	rest := whole
	if after != nil {
		rest.SkipThrough(*after)
	}
	switch {
	case t.Len() == 0:
	case x == nil:
		t.tree.Range(rest, func(key string, value []byte) bool {
			t.access()
			return yield(key, key, value)
		})
	default:
		index := t.tree.Index(x)
		mayRepeat := r.mayRepeat(x)
		// Calling First at every position would take quadratic time for a value with many keys. It would also miss a
		// repetition after yield has removed the value's first key.
		seen := map[string]bool{}
		index.Range(rest, expected, func(position string, value []byte) bool {
			t.access()
			_, key := x.Split(position)
			// On disk, a query may read more keys than fit into memory. It changes nothing, and a small value has few keys.
			if mayRepeat && t.readOnly && t.tree.OnDisk() && len(value) <= smallValueBytes {
				return index.First(whole, position, value) != position || yield(position, key, value)
			}
			if mayRepeat {
				if seen[key] {
					return true
				}
				seen[key] = true
				if after != nil && index.First(whole, position, value) != position {
					return true
				}
			}
			return yield(position, key, value)
		})
	}
}

// load decodes an entry of the tree into *key and *value.
func (t *Table) load(stored string, b []byte, key, value any) {
	// The body of the loop may have assigned the zero value to the Map.
	if t.tree != nil {
		t.tree.Reach(stored)
	}
	setKey(reflect.ValueOf(key).Elem(), stored)
	reflect.ValueOf(value).Elem().SetZero()
	must(valueTypeOf(value).Decode(b, value))
	t.report(key, value, false)
}
