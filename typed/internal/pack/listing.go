package pack

import (
	"fmt"
	"reflect"
)

// Selection is the part of a [Table] that is counted, or read in pages.
type Selection struct {
	Table *Table
	// Index is nil if Range selects the table's own keys.
	Index *Index
	Range Range
	// Key and Value point to the variables into which each entry is decoded.
	Key, Value any
	// Filter reports whether the decoded entry is selected. If Filter is nil, all entries in Range are.
	Filter func() bool
}

// Links holds the cursors for the neighbors of a page. A cursor is empty if no entry is on its side.
type Links struct {
	Prev, Next string
	// Backward is true if the page's entries were yielded from the last to the first.
	Backward bool
}

// Count returns the number of selected entries.
func (s *Selection) Count() (n int) {
	t, x := s.Table, s.Index
	if x == nil || s.Filter != nil || s.Range.mayRepeat(x) || t.Len() == 0 {
		s.visit(cursor{}, 0, func(_, _ string, _ []byte) bool {
			n++
			return true
		})
		return n
	}
	// On disk, this saves a lookup in the table for each position.
	t.tree.Index(x).Positions(s.Range.span(x), func(string) bool {
		t.access()
		n++
		return true
	})
	return n
}

// Page decodes up to limit entries after a cursor, and calls yield for each. It returns the cursor for the next page, or
// "" if no entry is left.
func (s *Selection) Page(text string, limit int, yield func()) (next string, err error) {
	from, err := s.parse(text, limit)
	if err != nil {
		return "", err
	}
	if from.backward {
		return "", errCursor
	}
	return s.read(from, limit, yield), nil
}

// List is like [Selection.Page], but accepts and returns cursors for both directions.
func (s *Selection) List(text string, limit int, yield func()) (Links, error) {
	from, err := s.parse(text, limit)
	if err != nil {
		return Links{}, err
	}
	onward, back := s.read(from, limit, yield), ""
	if from.after != nil {
		turned := from
		turned.backward = !from.backward
		s.visit(turned, 1, func(_, _ string, _ []byte) bool {
			back = turned.encode()
			return false
		})
	}
	if from.backward {
		return Links{Prev: onward, Next: back, Backward: true}, nil
	}
	return Links{Prev: back, Next: onward}, nil
}

// parse checks the request for a page, and decodes its cursor.
func (s *Selection) parse(text string, limit int) (cursor, error) {
	if limit < 1 {
		return cursor{}, fmt.Errorf("the limit is %d, and must be at least 1", limit)
	}
	return decodeCursor(text, s.Range.listing(s.Index, reflect.TypeOf(s.Key).Elem()))
}

// read decodes up to limit entries in the direction of a cursor, and calls yield for each. It returns the cursor that
// continues in that direction, or "" if no entry is left.
func (s *Selection) read(from cursor, limit int, yield func()) (onward string) {
	var last string
	// One more entry shows whether there is another page.
	s.visit(from, min(limit, s.Table.Len())+1, func(position, key string, value []byte) bool {
		if limit == 0 {
			if from.backward {
				last = position
			}
			onward = cursor{from.listing, &last, from.backward}.encode()
			return false
		}
		if s.Filter == nil {
			s.Table.load(key, value, s.Key, s.Value)
		}
		yield()
		last = position
		limit--
		return true
	})
	return onward
}

// visit yields the selected entries in the direction of a cursor. It decodes them only if there is a filter. See
// [btree.Index.Range] for expected.
func (s *Selection) visit(from cursor, expected int, yield func(position, key string, value []byte) bool) {
	filtered := func(position, key string, value []byte) bool {
		if s.Filter == nil {
			return yield(position, key, value)
		}
		s.Table.load(key, value, s.Key, s.Value)
		return !s.Filter() || yield(position, key, value)
	}
	if from.backward {
		s.Table.scanBack(s.Index, s.Range, *from.after, expected, filtered)
	} else {
		s.Table.scan(s.Index, s.Range, from.after, expected, filtered)
	}
}

// scanBack yields what [Table.scan] yields up to and including the position last, but in the opposite order. Reversing r
// would not do, because an entry with several positions would move to the last of them.
func (t *Table) scanBack(x *Index, r Range, last string, expected int, yield func(position, key string, value []byte) bool) {
	whole := r.span(x)
	back := whole.BackFrom(last)
	switch {
	case t.Len() == 0:
	case x == nil:
		t.tree.Range(back, func(key string, value []byte) bool {
			t.access()
			return yield(key, key, value)
		})
	default:
		index := t.tree.Index(x)
		// firsts caches the first position of each large value, until the scan gets there. Deriving that position again
		// and again would take quadratic time for a value with many keys.
		firsts := map[string]string{}
		index.Range(back, expected, func(position string, value []byte) bool {
			t.access()
			_, key := x.Split(position)
			if !r.mayRepeat(x) {
				return yield(position, key, value)
			}
			first, cached := firsts[key]
			if !cached {
				first = index.First(whole, position, value)
			}
			if position == first {
				delete(firsts, key)
				return yield(position, key, value)
			}
			if len(value) > smallValueBytes {
				firsts[key] = first
			}
			return true
		})
	}
}
