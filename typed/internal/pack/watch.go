package pack

import (
	"reflect"
	"strings"
)

// Watcher observes the values that a [Table] returns and stores. It is used only in tests.
//
// The key is in the tree's internal format; see [KeyOf]. The value points to a shallow copy of the caller's value, so
// it reflects later changes through a pointer, slice or map. It is nil if the key is deleted.
type Watcher func(key string, value any, write bool)

// Watch registers w to be called after each read and each write of an entry.
func (t *Table) Watch(w Watcher) { t.watcher = w }

// report calls the watcher, if there is one. The arguments point to a key and a value, as in the table's methods.
func (t *Table) report(key, value any, write bool) {
	if t.watcher != nil {
		t.callWatcher(key, value, write)
	}
}

// callWatcher passes copies of the key and the value to the watcher. Passing the originals would make the compiler
// allocate them on the heap, even for tables without a watcher.
func (t *Table) callWatcher(key, value any, write bool) {
	var shallow any
	if value != nil {
		v := reflect.ValueOf(value).Elem()
		p := reflect.New(v.Type())
		p.Elem().Set(v)
		shallow = p.Interface()
	}
	t.watcher(strings.Clone(treeKey(reflect.ValueOf(key).Elem())), shallow, write)
}

// KeyOf converts a key that was passed to a [Watcher] to the key type of mapType, which is a typed.Map.
func KeyOf(mapType reflect.Type, key string) any {
	k := reflect.New(mapType.Field(0).Type.Elem().In(0)).Elem()
	setKey(k, key)
	return k.Interface()
}

// StoredCopy returns a pointer to a copy of *value, as a table would return it after storing it. The copy shares no
// memory with the original, and lacks the fields that are not stored.
func StoredCopy(value any) (any, error) {
	t := valueTypeOf(value)
	b, err := t.Append(nil, value)
	if err != nil {
		return nil, err
	}
	copied := reflect.New(reflect.TypeOf(value).Elem()).Interface()
	return copied, t.Decode(b, copied)
}
