package statetype

import (
	"cmp"
	"reflect"
	"slices"

	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// mapField describes a field of the state that is a typed.Map.
type mapField struct {
	// path is the field's name in messages, such as "Shop.Orders".
	path string
	// storedPath has the stored names on the way from the state, so it is the same in every release of the application.
	storedPath []string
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
			inner.storedPath = append(slices.Clip(f.storedPath), cmp.Or(name, field.Name))
		}
		all = append(all, mapFieldsOf(inner)...)
	}
	return all
}

func (f *mapField) in(state any) *pack.Table { return pack.TableIn(Field(state, f.at)) }

// Unwritten returns roughly how much memory a checkpoint would free.
func (t *Type) Unwritten(state any) (bytes int) {
	for _, f := range t.mapFields {
		if tree := f.in(state).Tree(); tree != nil && f.stored {
			bytes += tree.Unwritten()
		}
	}
	return bytes
}

// Trees returns the trees of the Maps that snapshots have, and those of the other Maps.
func (t *Type) Trees(state any) (saved, unsaved []*btree.Tree) {
	for _, f := range t.mapFields {
		switch tree := f.in(state).Tree(); {
		case tree == nil:
		case f.stored:
			saved = append(saved, tree)
		default:
			unsaved = append(unsaved, tree)
		}
	}
	return saved, unsaved
}

// WatchMaps registers f to be called for each typed.Map entry that the next command reads or writes. f gets the Map's
// field path in the state, such as ".Users", the key, and a pointer to the value; see [pack.Watcher].
func (t *Type) WatchMaps(state any, f func(field string, key, value any, write bool)) {
	for _, index := range t.maps {
		v := Field(state, index)
		if v.Kind() == reflect.Map {
			continue
		}
		field := ""
		for depth := range index {
			field += "." + t.goType.FieldByIndex(index[:depth+1]).Name
		}
		pack.TableIn(v).Watch(func(key string, value any, write bool) {
			f(field, pack.KeyOf(v.Type(), key), value, write)
		})
	}
}
