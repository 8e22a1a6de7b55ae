package typed

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file attaches the declared indexes to the Maps of a state, and enforces the unique ones. The design is in
// docs/internals/decisions/0030-indexes-name-fields.md.

// mapField describes a field of the state that is a [Map].
type mapField struct {
	// path is the field's name in messages, such as "Shop.Orders".
	path string
	// storedPath is like path, but consists of stored names, so it is the same in every release of the application.
	storedPath string
	at         []int
	goType     reflect.Type
	// stored is false if the field, or a struct that contains it, is unexported or is tagged `codec:"-"`.
	stored  bool
	indexes pack.Indexes
}

// mapFieldsOf returns the Maps in f, which may be a Map itself, or a struct.
func mapFieldsOf(f mapField) (all []*mapField) {
	if pack.IsTable(f.goType) {
		return []*mapField{&f}
	}
	if f.goType.Kind() != reflect.Struct || marshalsItself(f.goType) {
		return nil
	}
	for field := range f.goType.Fields() {
		name := pack.TagOf(field).Name
		inline := field.Anonymous && name == "" && !pack.IsTable(field.Type)
		inner := mapField{
			path: f.path + "." + field.Name, storedPath: f.storedPath, at: slices.Concat(f.at, field.Index),
			goType: field.Type, stored: f.stored && (field.IsExported() || inline) && field.Tag.Get("codec") != "-",
		}
		if !inline {
			inner.storedPath += "." + cmp.Or(name, field.Name)
		}
		all = append(all, mapFieldsOf(inner)...)
	}
	return all
}

func (f *mapField) in(state any) *pack.Table { return pack.TableIn(fieldOf(state, f.at)) }

// addIndex registers an index of the Map to which the pointer m refers, in the given state. It returns the path of that
// Map.
func (r *registry) addIndex(spec pack.IndexSpec, state any, m reflect.Value, opts []Option) (*pack.Index, []int, error) {
	var o options
	if err := o.set(forIndex, opts); err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(r.state.mapFields, func(f *mapField) bool {
		return f.stored && !m.IsNil() && f.in(state) == pack.TableIn(m.Elem())
	})
	switch {
	case spec.Name == "" || len(spec.Name) > maxNameBytes:
		return nil, nil, fmt.Errorf("a name has 1 to %d bytes", maxNameBytes)
	case i < 0:
		return nil, nil, errors.New("the function must return the address of a stored field of the state")
	case o.unique && !r.atomic:
		return nil, nil, errors.New("Unique needs the option typed.Atomic of typed.New, to roll a failed command back")
	}
	spec.Unique, spec.Where = o.unique, o.where
	index, err := pack.CompileIndex(spec)
	if err != nil {
		return nil, nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sealed {
		return nil, nil, errSealed
	}
	for _, f := range r.state.mapFields {
		if slices.ContainsFunc(f.indexes, func(x *pack.Index) bool { return x.Name() == spec.Name }) {
			return nil, nil, errors.New("the name is taken")
		}
	}
	f := r.state.mapFields[i]
	f.indexes, r.state.indexed = append(f.indexes, index), true
	return index, f.at, nil
}

// limitIndexSizes makes a command panic instead of exhausting the memory with an index. Only a trial may call it, before
// and after the command's method, because members may declare different indexes.
func (t *stateType) limitIndexSizes(state any) {
	if !t.indexed {
		return
	}
	for _, f := range t.mapFields {
		f.in(state).LimitSizes(&f.indexes)
	}
}

// settleIndexes must be called after each command, and on each new or restored state. It builds the indexes that the
// state lacks, so that queries never have to. It returns an error if the command has left a duplicate in a unique
// index.
func (t *stateType) settleIndexes(state any) (duplicate error) {
	if !t.indexed {
		return nil
	}
	for _, f := range t.mapFields {
		// The error does not show the key, which may be a secret.
		if x := f.in(state).Settle(&f.indexes); x != nil && duplicate == nil {
			duplicate = fmt.Errorf("%w in the unique index %q", ErrDuplicate, x.Name())
		}
	}
	return duplicate
}

// refusesDuplicate reports whether a reply of this command is a refusal with [ErrDuplicate].
func (m *method) refusesDuplicate(reply []byte) bool {
	return len(reply) > 0 && reply[0] == replyRefusal && errors.Is(m.refusalOf(applying, reply[1:]), ErrDuplicate)
}

// warnDuplicates is the health warning about a unique index that has duplicates. See docs/FINDINGS.md.
const warnDuplicates = "not-unique"

// duplicateCount is the number of duplicates in a unique index.
type duplicateCount struct {
	index string
	count int
}

// noteDuplicates publishes the numbers of duplicates in the unique indexes, for [store.indexWarnings]. The caller holds
// m.mu.
func (m *store) noteDuplicates() {
	var found []duplicateCount
	for _, f := range m.app.state.mapFields {
		for _, x := range f.indexes {
			if n := f.in(m.state).Duplicates(x); n > 0 {
				found = append(found, duplicateCount{x.Name(), n})
			}
		}
	}
	if found == nil {
		m.duplicates.Store(nil)
	} else {
		m.duplicates.Store(new(found))
	}
}

func (m *store) indexWarnings() []bridge.Warning {
	found := m.duplicates.Load()
	if found == nil {
		return nil
	}
	var counts []string
	for _, d := range *found {
		counts = append(counts, fmt.Sprintf("%d in %q", d.count, d.index))
	}
	return []bridge.Warning{{Kind: warnDuplicates, Text: "duplicates were stored before an index became unique: " +
		strings.Join(counts, ", ") + "; change or delete those values with commands"}}
}
