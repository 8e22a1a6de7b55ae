package typed

import (
	"bytes"
	"errors"
	"fmt"
	"iter"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Map is an ordered map for large collections in the state. The time for which a snapshot or a digest blocks commands
// does not grow with the size of a Map. The zero value is empty and ready to use. With node.Options.State, a member keeps
// the entries on disk.
//
// Keys are strings, integers, booleans, times, arrays of bytes, or structs of those. Structs are ordered by their first
// field, then by their second, and so on. Times are compared by their instant, and come back in UTC. To find values by
// something other than their key, declare an [Index].
//
// Values may have any type that this package can store. A Map keeps its values encoded, so Set stores a copy and each
// read returns a new copy, even if V is a pointer. Use [Map.Update] to change a value.
//
// A Map must be a field of the state, directly or in a nested struct. [New] and [Command] panic for a Map anywhere
// else, or in a state with a [Codec] or its own Snapshot method. As with a Go map, a copy of the field refers to the
// same entries. Don't use such a copy after the command or query has returned. To clear a Map, assign the zero value.
// In a query, Set and Delete panic.
//
// A Map is encoded like a map[K]V, so a new release may change a field from one type to the other. Unless K is a string
// or an integer, that changes the state's digest; see [Since].
type Map[K mapKey, V any] struct {
	// This zero-size field lets package pack find the types K and V by reflection; see pack.Table.
	_     [0]func(K) V
	table pack.Table
}

// mapKey can't exclude unsuitable types, because a constraint can't describe a struct's fields. [New] rejects them.
type mapKey interface{ comparable }

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return m.table.Len() }

// Get returns a copy of the value of a key, or else the zero value and false.
func (m *Map[K, V]) Get(key K) (value V, ok bool) {
	ok = m.table.Get(&key, &value)
	return value, ok
}

// Set stores a copy of a value under a key. It panics if that value can't be encoded and decoded
// again, as when it contains itself, or its MarshalBinary fails.
func (m *Map[K, V]) Set(key K, value V) {
	// Keep the key and the value in one struct, so that they need only one heap allocation.
	entry := struct {
		key   K
		value V
	}{key, value}
	m.table.Set(&entry.key, &entry.value)
}

// Update changes the value of a key. It calls change with a copy of the value, or with the zero value if the key is
// missing, and then stores the result as [Map.Set] does. If change returns an error, Update stores nothing, and returns
// that error:
//
//	err := b.Accounts.Update(name, func(a *Account) error {
//		if a.Balance < amount {
//			return ErrFunds
//		}
//		a.Balance -= amount
//		return nil
//	})
//
// The function may change other keys. If it sets, updates or deletes the same key, then storing the copy would
// overwrite that change, so Update stores nothing and returns an error.
func (m *Map[K, V]) Update(key K, change func(value *V) error) error {
	var value V
	before := m.table.Stored(&key)
	// Use Peek, because package rafttest reports values from Get that are modified but never stored. Update does that
	// on purpose if the callback fails.
	m.table.Peek(&key, &value)
	if err := change(&value); err != nil {
		return err
	}
	if !bytes.Equal(before, m.table.Stored(&key)) {
		return errNestedUpdate
	}
	m.table.Set(&key, &value)
	return nil
}

var errNestedUpdate = errors.New("typed: a key of a Map was changed inside the Update of that same key")

// Delete removes a key, if it is there.
func (m *Map[K, V]) Delete(key K) { m.table.Delete(&key) }

// All yields the entries in ascending order of their keys.
//
// The loop may change the map. It skips keys that were added or deleted since it began, and yields the current value of
// each other key.
func (m *Map[K, V]) All() iter.Seq2[K, V] { return m.Range(Range[K]{}) }

// From is like [Map.All], but starts at the smallest key >= first.
func (m *Map[K, V]) From(first K) iter.Seq2[K, V] { return m.Range(Range[K]{}.From(first)) }

// Before is like [Map.All], but yields only the keys less than limit, in descending order.
func (m *Map[K, V]) Before(limit K) iter.Seq2[K, V] {
	return m.Range(Range[K]{}.Before(limit).Reverse())
}

// Range is like [Map.All], but yields only the keys in r, in the order of r.
func (m *Map[K, V]) Range(r Range[K]) iter.Seq2[K, V] { return m.entries(nil, r.keys) }

// Page returns at most limit values whose keys are in r. Pass the empty cursor for the first page, and then the
// [Page].Next of the previous one. Page fails only with [ErrPage]. To filter or to go back, use [Map.List].
func (m *Map[K, V]) Page(r Range[K], cursor Cursor, limit int) (Page[V], error) {
	return m.page(nil, r.keys, cursor, limit)
}

// entries yields the entries that r selects from the index x, or from the Map itself if x is nil.
func (m *Map[K, V]) entries(x *pack.Index, r pack.Range) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		var key K
		var value V
		m.table.Range(x, r, &key, &value, func() bool { return yield(key, value) })
	}
}

// maxReservedItems limits for how many values a [Page] has room before it is filled.
const maxReservedItems = 128

// roomForPage returns the capacity to allocate for a page's values. Most pages are full.
func (m *Map[K, V]) roomForPage(limit int) int { return max(0, min(limit, m.Len(), maxReservedItems)) }

// page returns a page of the values that r selects from the index x, or from the Map itself if x is nil.
func (m *Map[K, V]) page(x *pack.Index, r pack.Range, cursor Cursor, limit int) (Page[V], error) {
	var key K
	var value V
	// The slice is never nil, so that an empty page is [] in JSON.
	items := make([]V, 0, m.roomForPage(limit))
	s := pack.Selection{Table: &m.table, Index: x, Range: r, Key: &key, Value: &value}
	next, err := s.Page(string(cursor), limit, func() { items = append(items, value) })
	if err != nil {
		return Page[V]{}, fmt.Errorf("%w: %w", ErrPage, err)
	}
	return Page[V]{items, Cursor(next)}, nil
}
