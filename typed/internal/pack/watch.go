package pack

import (
	"reflect"
	"strings"
)

// Watcher is a test hook that is called for each read and write of a typed.Map entry.
//
// Use [KeyOf] to convert the key to its Go type. The value is nil for a deletion. Otherwise it points to a shallow copy
// of the value that was read or written, so the hook can detect later changes to the value's slices, maps and pointer
// targets.
type Watcher func(key string, value any, write bool)

// Watch registers w to be called after each read and each write of an entry.
func (t *Table) Watch(w Watcher) { t.watcher = w }

// report tells the [Watcher], if any, that an entry was read or written. key and value are pointers.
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

// StoredCopy encodes and decodes *value, as storing it in a typed.Map and reading it back would. It returns a pointer
// to the resulting deep copy, in which the fields that are not encoded are zero.
func StoredCopy(value any) (any, error) {
	t := valueTypeOf(value)
	b, err := t.Append(nil, value)
	if err != nil {
		return nil, err
	}
	copied := reflect.New(reflect.TypeOf(value).Elem()).Interface()
	return copied, t.Decode(b, copied)
}
