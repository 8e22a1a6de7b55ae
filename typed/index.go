package typed

import (
	"errors"
	"fmt"
	"iter"
	"reflect"
	"strings"

	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/statetype"
)

// ErrDuplicate means that a command was rolled back, because it would have given two values the same key in a [Unique]
// index. [IndexOf.Refused] tells which. It need not be declared with [Errors], and also matches [ErrRefused].
var ErrDuplicate = errors.New("duplicate key")

// IndexOf is an index with the keys I, of a Map[K, V] in the state S. Use its methods in commands and queries.
type IndexOf[I, S any, K mapKey, V any] struct {
	_     [0]func(I)
	index *pack.Index
	// at is the path of the Map in the state.
	at []int
}

// Index declares an index of a [Map], which finds the Map's values by their fields. The library updates the index with
// each change of the Map, and rolls it back with the Map. The function m returns the Map, and I is the type of the keys:
//
//	func devices(r *Registry) *typed.Map[string, Device] { return &r.Devices }
//
//	var bySerial = typed.Index[string](app, "serial", devices, "Serial", typed.Unique())
//
// The argument fields names the field of V that is the key, such as "Serial" or "Address.City". It is empty if the key
// is the value itself.
//
//   - For a compound key, list several fields, such as "Owner, Added". I is then a struct with one field for each, in
//     the same order. Give them the same names too, so that Index notices when their order changes.
//   - If a field is a slice, or is in the elements of one, the value has a key for each element. An index can have only
//     one slice. Each of those keys holds a copy of the other fields and of the Map's key. If these have more than 256
//     bytes, and their copies more than 1 MiB, an atomic command is refused like one that panics.
//   - If a field is a nil pointer, or is behind one, the value has no key. [Where] leaves out other values.
//
// The fields may have the types that the keys of a Map may have, or be a []byte or a type with MarshalBinary, which are
// ordered by their bytes. To index something that is computed, such as an address in lower case, store it in a field.
//
// No snapshot has an index: each member builds those that it lacks when it starts. So a release may add and remove them
// freely. To change the fields of an index, give it a new name. Index panics if the name is taken, or if the fields
// don't fit I.
func Index[I, S any, K mapKey, V any](
	app *App[S], name string, m func(*S) *Map[K, V], fields string, opts ...Option,
) *IndexOf[I, S, K, V] {
	state := app.registry.state.Zero()
	spec := pack.IndexSpec{Name: name, Key: reflect.TypeFor[I](), Value: reflect.TypeFor[V]()}
	for field := range strings.SplitSeq(fields, ",") {
		spec.Fields = append(spec.Fields, strings.TrimSpace(field))
	}
	index, at, err := app.registry.addIndex(spec, state, reflect.ValueOf(m(state.(*S))), opts)
	if err != nil {
		panic(fmt.Sprintf("typed.Index %q: %v", name, err))
	}
	return &IndexOf[I, S, K, V]{index: index, at: at}
}

// Unique is an option of [Index] that lets only one value have each key. A command that would leave a duplicate fails
// as a whole, with [ErrDuplicate]. Only the state at the command's end counts, so two values can swap their keys. The
// application can't have the option [NoRollback].
//
// The leader checks commands before they enter the log. So in the rolling upgrade that adds the option, rely on it only
// when all members are upgraded. Duplicates that are stored by then stay, and node.Node.Health warns about them.
// Commands may change and delete those values, but can't give their key to a further value.
//
// If the option replaces a check in a command, keep that check until every member has a later snapshot, because no index
// refuses an entry in a replay. An empty member begins with the leader's snapshot, with the exceptions in
// https://github.com/jraft-go/jraft/blob/main/docs/service/CHANGE_YOUR_PROGRAM.md#delete-an-old-command.
//
// In unit tests, use [Call].
func Unique() Option {
	return Option{"Unique", []usage{forIndex}, func(o *options) error {
		o.unique = true
		return nil
	}}
}

// Where is an option of [Index] that leaves out the values in which the named field is zero or empty. With a leading
// "!", it leaves out the other values instead. An index may have several conditions, which must all hold:
//
//	typed.Index[string](app, "mail", users, "Mail", typed.Unique(), typed.Where("Mail"), typed.Where("!Deleted"))
func Where(field string) Option {
	return Option{"Where", []usage{forIndex}, func(o *options) error {
		o.where = append(o.where, field)
		return nil
	}}
}

// Refused reports whether err is the [ErrDuplicate] of this index. If a command would leave duplicates in several
// indexes, only one of them refuses it.
func (x *IndexOf[I, S, K, V]) Refused(err error) bool {
	refused, ok := errors.AsType[*refusal](err)
	return ok && errors.Is(refused, ErrDuplicate) && refused.text == duplicateError(x.index).Error()
}

// Get returns a copy of the value that has the given key, or else the zero value and false. If several values have the
// key, it returns the first in the order of the Map.
func (x *IndexOf[I, S, K, V]) Get(state *S, key I) (value V, ok bool) {
	for _, value := range x.Range(state, Equal(key)) {
		return value, true
	}
	return value, false
}

// Range yields the entries of the Map whose keys in the index are in r, in the order of those keys, and then in that of
// the Map. It yields the Map's key, not the index's. An entry that has several keys in r is yielded once.
//
// The loop may change the Map. It skips the keys that entries have gained or lost since it began.
func (x *IndexOf[I, S, K, V]) Range(state *S, r Range[I]) iter.Seq2[K, V] {
	return x.in(state).entries(x.index, r.keys)
}

// Page returns at most limit of the values that [IndexOf.Range] yields. Pass the empty cursor for the first page, and
// then the [Page].Next of the previous one. Page fails only with [ErrPage].
func (x *IndexOf[I, S, K, V]) Page(state *S, r Range[I], cursor Cursor, limit int) (Page[V], error) {
	return x.in(state).page(x.index, r.keys, cursor, limit)
}

func (x *IndexOf[I, S, K, V]) in(state *S) *Map[K, V] {
	return (*Map[K, V])(statetype.Field(state, x.at).Addr().UnsafePointer())
}
