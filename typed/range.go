package typed

import (
	"errors"
	"slices"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Range selects keys of a [Map] or of an [Index], and the direction in which to read them. The zero value selects all
// keys, in ascending order. [Equal], [Prefix] and [Leading] select fewer, and the methods narrow any Range further:
//
//	typed.Equal("ann")
//	typed.Range[time.Time]{}.From(monday).Before(friday)
//	typed.Leading(Reading{Device: id}, 1).Reverse()
type Range[K any] struct {
	_    [0]func(K)
	keys pack.Range
}

// Equal selects one key. In an [Index], several values may have that key.
func Equal[K any](key K) Range[K] { return Range[K]{keys: pack.Range{Like: &key}} }

// Prefix selects the strings that begin with prefix.
func Prefix[K ~string](prefix K) Range[K] {
	return Range[K]{keys: pack.Range{Like: &prefix, Match: pack.MatchPrefix}}
}

// Leading selects the keys whose first n fields equal those of key, which is a struct. Reading the Range panics if the
// struct has fewer fields.
func Leading[K any](key K, n int) Range[K] {
	return Range[K]{keys: pack.Range{Like: &key, Match: pack.MatchLeading, Leading: n}}
}

// From returns r without the keys that are less than first.
func (r Range[K]) From(first K) Range[K] {
	r.keys.From = append(slices.Clip(r.keys.From), &first)
	return r
}

// Before returns r without limit and the keys that are greater.
func (r Range[K]) Before(limit K) Range[K] {
	r.keys.Before = append(slices.Clip(r.keys.Before), &limit)
	return r
}

// Reverse returns the same keys as r, in the opposite order.
func (r Range[K]) Reverse() Range[K] {
	r.keys.Reverse = !r.keys.Reverse
	return r
}

// Page is a part of a listing, from [Map.Page] or [IndexOf.Page]. A query may return it as it is.
//
// A listing has each value exactly once, if that value stays unchanged from the first page to the last. A value that is
// added, changed or deleted meanwhile may be missing, and one whose key changes may appear twice.
type Page[V any] struct {
	Items []V `json:"items"`
	// Next is the cursor for the following page. It is empty on the last page. A cursor does not expire, and its reader
	// can extract the keys of the page's last value from it.
	Next Cursor `json:"next,omitempty"`
}

// ErrPage means that a [Page] or a [Listing] was requested with a limit below 1, or with a cursor that is damaged or belongs
// to another listing. It need not be declared with [Errors], and service.Reply answers it with 400.
var ErrPage = errors.New("invalid request for a page")
