package statetype

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// FindMap returns the index path of the stored Map of the state to which the pointer m refers.
func (t *Type) FindMap(state any, m reflect.Value) (at []int, ok bool) {
	for _, f := range t.mapFields {
		if f.stored && !m.IsNil() && f.in(state) == pack.TableIn(m.Elem()) {
			return f.at, true
		}
	}
	return nil, false
}

// AddIndex declares an index of a Map that [Type.FindMap] has found. Call it before the first member starts.
func (t *Type) AddIndex(at []int, index *pack.Index) error {
	for _, f := range t.mapFields {
		if slices.ContainsFunc(f.indexes, func(x *pack.Index) bool { return x.Name() == index.Name() }) {
			return errors.New("the name is taken")
		}
	}
	f := t.mapFields[slices.IndexFunc(t.mapFields, func(f *mapField) bool { return slices.Equal(f.at, at) })]
	f.indexes, t.indexed = append(f.indexes, index), true
	return nil
}

// IsIndexed reports whether the state has any index.
func (t *Type) IsIndexed() bool { return t.indexed }

// LimitIndexSizes makes a command panic instead of exhausting the memory with an index. Only a trial may call it, before
// and after the command's method, because members may declare different indexes.
func (t *Type) LimitIndexSizes(state any) {
	if !t.indexed {
		return
	}
	for _, f := range t.mapFields {
		f.in(state).LimitSizes(&f.indexes)
	}
}

// SettleIndexes must be called after each command, and on each new or restored state. It builds the indexes that the
// state lacks, so that queries never have to. If the command has left a duplicate in a unique index, it returns that
// index.
func (t *Type) SettleIndexes(state any) (duplicate *pack.Index) {
	if !t.indexed {
		return nil
	}
	for _, f := range t.mapFields {
		duplicate = cmp.Or(duplicate, f.in(state).Settle(&f.indexes))
	}
	return duplicate
}

// DuplicateCount is the number of duplicates in a unique index.
type DuplicateCount struct {
	Index string
	Count int
}

// Duplicates lists the unique indexes that have duplicates.
func (t *Type) Duplicates(state any) (found []DuplicateCount) {
	for _, f := range t.mapFields {
		for _, x := range f.indexes {
			if n := f.in(state).Duplicates(x); n > 0 {
				found = append(found, DuplicateCount{x.Name(), n})
			}
		}
	}
	return found
}

// AllowDuplicates keeps the next call of [Type.SettleIndexes] from reporting the given indexes.
func (t *Type) AllowDuplicates(state any, indexes []*pack.Index) {
	for _, x := range indexes {
		for _, f := range t.mapFields {
			if slices.Contains(f.indexes, x) {
				f.in(state).AllowDuplicates(x)
			}
		}
	}
}

// Duplicate is an entry of a Map that shares a key of an index with the other entries of its set.
type Duplicate struct {
	Set   int `json:"set"`
	Key   any `json:"key"`
	Value any `json:"value"`
}

// ListDuplicates yields the duplicates in the named index, which need not be unique.
func (t *Type) ListDuplicates(state any, index string) (iter.Seq[Duplicate], error) {
	var names []string
	for _, f := range t.mapFields {
		for _, x := range f.indexes {
			if x.Name() == index {
				return f.duplicates(state, x), nil
			}
			names = append(names, x.Name())
		}
	}
	return nil, fmt.Errorf("this program has no index %q; it has %q", index, names)
}

func (f *mapField) duplicates(state any, x *pack.Index) iter.Seq[Duplicate] {
	// The first field of a typed.Map has the type [0]func(K) V.
	types := f.goType.Field(0).Type.Elem()
	key, value := reflect.New(types.In(0)), reflect.New(types.Out(0))
	return func(yield func(Duplicate) bool) {
		f.in(state).RangeDuplicates(x, key.Interface(), value.Interface(), func(set int) bool {
			return yield(Duplicate{set, key.Elem().Interface(), value.Elem().Interface()})
		})
	}
}

// Ordering is an order in which commands can read the values of a typed.Map: by an index, or by keys that are neither
// strings nor integers.
type Ordering struct {
	// Name identifies the ordering in every release, such as `index serial` or `keys of "state.Readings"`.
	Name string
	// Definition says which fields are compared, such as "state.Devices by Serial".
	Definition string
	Unique     bool

	// The other fields are set only for an index.

	Index *pack.Index
	// Map has the stored names on the way from the state to the Map, and Fields those to each of [pack.Index.Fields].
	Map    []string
	Fields [][]string
}

// Orderings lists the indexes and compound keys of the state, sorted by name.
func (t *Type) Orderings() (all []Ordering) {
	for _, f := range t.mapFields {
		if !f.stored {
			continue
		}
		path := strings.Join(append([]string{"state"}, f.storedPath...), ".")
		if order := pack.KeyOrder(f.goType); order != "" {
			all = append(all, Ordering{Name: "keys of " + strconv.Quote(path), Definition: "by " + order})
		}
		for _, x := range f.indexes {
			o := Ordering{Name: "index " + QuoteUnlessPlain(x.Name()), Definition: path + " by " + x.Definition(),
				Unique: x.Unique(), Index: x, Map: f.storedPath}
			for _, field := range x.Fields() {
				o.Fields = append(o.Fields, slices.Concat(f.storedPath, field))
			}
			all = append(all, o)
		}
	}
	// Programs that declare their indexes in another order must have the same schema.
	slices.SortFunc(all, func(a, b Ordering) int { return strings.Compare(a.Name, b.Name) })
	return all
}

var plainName = regexp.MustCompile(`^[\w/-]+$`)

// QuoteUnlessPlain returns a name as a schema writes it.
func QuoteUnlessPlain(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return strconv.Quote(name)
}
