package pack

import (
	"bytes"
	"fmt"
	"reflect"
	"sync"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/typed/internal/btree"
)

// Table is the non-generic implementation of typed.Map[K, V]. It stores values in encoded form, so callers can't modify
// them through a reference. Its methods take keys as *K and values as *V, and panic if a value can't be encoded or
// decoded. A Table is encoded like a Go map, or as nil if it is empty.
//
// A typed.Map must be a struct with exactly two fields, because this package recognizes it by that layout. The first is
// a zero-size marker of type [0]func(K) V, from which reflection recovers K and V. The second is the Table.
type Table struct {
	tree     *btree.Tree // nil until the table is first used
	readOnly bool
	watcher  Watcher // nil outside tests
	// indexes belongs to the field of the state in which the table was at the end of the last command. It reveals that
	// a command has assigned another table to a field; see [Table.Settle].
	indexes *Indexes
	// limits holds the indexes for which Set checks the size of a value, or is nil; see [Table.LimitSizes].
	limits *Indexes
	// supervisor is nil unless the table is in a copy of the state.
	supervisor Supervisor
}

// Supervisor can end a method that runs on a copy of the state.
type Supervisor interface {
	// Access is called before each use of a [Table], and each step of a loop over one. It panics to end the method.
	Access()
}

// Supervise reports all further uses of the table to s.
func (t *Table) Supervise(s Supervisor) { t.supervisor = s }

func (t *Table) access() {
	if t.supervisor != nil {
		t.supervisor.Access()
	}
}

// Pin makes t, which is a shallow copy of a table, read-only and independent of that table; see [btree.Pin.Copy].
func (t *Table) Pin(p *btree.Pin) {
	t.readOnly = true
	if t.tree != nil {
		t.tree = p.Copy(t.tree)
	}
}

// IsTable reports whether t is a typed.Map.
func IsTable(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() == 2 &&
		t.Field(1).Type == reflect.TypeFor[Table]()
}

// TableIn returns the Table inside v, which must be an addressable typed.Map.
func TableIn(v reflect.Value) *Table { return (*Table)(v.Field(1).Addr().UnsafePointer()) }

// StoredKey returns the encoding of a key. A table is sorted by those encodings.
func StoredKey(key reflect.Value) string { return treeKey(key) }

// Make allocates the tree, so that later copies of the table share the same entries.
func (t *Table) Make() {
	if t.tree == nil {
		t.tree = new(btree.Tree)
	}
}

// Clone returns a writable table with the same entries and indexes, in constant time. Changes of either table don't
// affect the other. A clone of a table on disk reads the view; see [btree.Snapshot.In].
func (t *Table) Clone(view kv.View) Table {
	if t.tree == nil {
		return Table{}
	}
	return Table{tree: t.tree.Clone(view), indexes: t.indexes}
}

// Equal reports whether two tables have the same entries.
func (t *Table) Equal(other *Table) bool {
	if t.Len() != other.Len() || t.Len() == 0 {
		return t.Len() == other.Len()
	}
	for e := range t.tree.Entries() {
		if value, ok := other.tree.Get(e.Key()); !ok || !bytes.Equal(value, e.Value()) {
			return false
		}
	}
	return true
}

// SetReadOnly sets whether Set and Delete panic. Queries run concurrently, so a write from a query would corrupt the
// tree, and the snapshots that share its nodes.
func (t *Table) SetReadOnly(readOnly bool) { t.readOnly = readOnly }

func (t *Table) checkWrite() {
	t.access()
	if t.readOnly {
		panic("typed: a Map of the state is changed outside a command; a query must change nothing")
	}
}

// Len returns the number of entries.
func (t *Table) Len() int {
	t.access()
	if t.tree == nil {
		return 0
	}
	return t.tree.Len()
}

// Get looks up *key, decodes its value into *value, and reports whether the key exists. *value must be zero before the
// call.
func (t *Table) Get(key, value any) (ok bool) {
	if ok = t.Peek(key, value); ok {
		t.report(key, value, false)
	}
	return ok
}

// Peek is like Get, but does not call the [Watcher].
func (t *Table) Peek(key, value any) (ok bool) {
	t.access()
	if t.tree == nil {
		return false
	}
	stored := treeKey(reflect.ValueOf(key).Elem())
	t.tree.Reach(stored)
	b, ok := t.tree.Get(stored)
	if ok {
		must(valueTypeOf(value).Decode(b, value))
	}
	return ok
}

// Set adds an entry, or replaces its value.
func (t *Table) Set(key, value any) {
	t.checkWrite()
	buffer := valueBuffers.Get().(*valueBuffer)
	b, _, err := valueTypeOf(value).stored(buffer[:], reflect.ValueOf(value).Elem())
	valueBuffers.Put(buffer)
	must(err)
	t.Make()
	stored := treeKey(reflect.ValueOf(key).Elem())
	if t.limits != nil {
		t.limits.checkSize(stored, b)
	}
	t.tree.Set(stored, b)
	t.report(key, value, true)
}

// Stored returns the encoded value of a key, or nil if the table does not have the key.
func (t *Table) Stored(key any) []byte {
	if t.tree == nil {
		return nil
	}
	b, _ := t.tree.Get(treeKey(reflect.ValueOf(key).Elem()))
	return b
}

// Track records further changes to the table in the undo log j. A table that is not allocated yet is not tracked; the
// caller rolls it back by restoring a copy of the struct.
func (t *Table) Track(j *btree.Journal) {
	if t.tree != nil {
		j.Track(t.tree)
	}
}

// SharesEntries reports whether both tables are allocated, and are shallow copies of each other.
func (t *Table) SharesEntries(other *Table) bool { return t.tree != nil && t.tree == other.tree }

// Delete removes an entry, if there is one.
func (t *Table) Delete(key any) {
	t.checkWrite()
	if t.tree != nil {
		t.tree.Delete(treeKey(reflect.ValueOf(key).Elem()))
		t.report(key, nil, true)
	}
}

func must(err error) {
	if err != nil {
		panic(fmt.Sprintf("typed: a value can't be stored in a Map: %v", err))
	}
}

// valueTypes caches the *Type for each value type V, keyed by the reflect.Type of *V.
var valueTypes sync.Map

func valueTypeOf(value any) *Type {
	pointer := reflect.TypeOf(value)
	if t, known := valueTypes.Load(pointer); known {
		return t.(*Type)
	}
	t, err := compileValue(pointer.Elem(), placeOf(pointer.Elem()))
	must(err)
	valueTypes.Store(pointer, t)
	return t
}

// compileValue builds the codec for the values of a typed.Map. They may contain shared pointers, because the Map stores
// encoded copies.
func compileValue(t reflect.Type, at place) (*Type, error) {
	c := newCompiler(Rules{})
	compiled, err := c.compile(t, at)
	if err == nil {
		compiled.rules.Lasting, compiled.callsUserCode = true, c.callsUserCode
	}
	return compiled, err
}

// valueBuffer is the scratch buffer in which [Table.Set] encodes a value, unless the value is larger.
type valueBuffer [1024]byte

var valueBuffers = sync.Pool{New: func() any { return new(valueBuffer) }}

// stored encodes v for storage in a typed.Map, and fails if the bytes could not be decoded again. It returns the newly
// allocated encoding, and the scratch buffer for reuse in the next call.
func (t *Type) stored(buffer []byte, v reflect.Value) (b, _ []byte, err error) {
	buffer, err = t.Append(buffer[:0], v.Addr().Interface())
	if err == nil && t.callsUserCode {
		err = t.Decode(buffer, reflect.New(v.Type()).Interface())
	}
	return bytes.Clone(buffer), buffer, err
}

const misplacedTable = "is a typed.Map, which can only be a field of the state, or of a struct " +
	"that is one: use a Go map or a slice here, or move it there and put the outer key into its keys"

func (c *compiler) compileTable(t reflect.Type, at place) (p *Type, err error) {
	switch {
	case !c.Tables:
		return nil, at.refuse(misplacedTable)
	case c.Foreign:
		return nil, at.refuse("is a typed.Map, which another codec can't write: remove the option " +
			"typed.Codec, or use a Go map")
	}
	types := t.Field(0).Type.Elem()
	p = &Type{form: formTable, goMap: reflect.MapOf(types.In(0), types.Out(0))}
	if p.key, err = c.compile(p.goMap.Key(), at.inside()); err != nil {
		return nil, err
	}
	if keys, err := compileKey(p.goMap.Key()); err != nil || keys.hasOwnPart() {
		return nil, at.refuse("has keys of the type %v: use strings, integers, booleans, times, arrays of bytes, or a "+
			"struct of those, without MarshalBinary and without fields that are not stored", p.goMap.Key())
	}
	if !c.shallow {
		p.elem, err = compileValue(p.goMap.Elem(), at.inside())
	}
	return p, err
}

// checkTables rejects a typed.Map inside a pointer, slice, array or map. There it can't be allocated in advance, so its
// copies would not share their entries. indirect says whether t is inside such a container.
func (t *Type) checkTables(at place, indirect bool, seen map[*Type]bool) error {
	if indirect && seen[t] {
		return nil
	}
	seen[t] = seen[t] || indirect
	switch t.form {
	case formTable:
		if indirect {
			return at.refuse(misplacedTable)
		}
	case formPointer:
		return t.elem.checkTables(at, true, seen)
	case formList, formMap:
		return t.elem.checkTables(at.inside(), true, seen)
	}
	for _, f := range t.fields {
		if err := f.typ.checkTables(place{path: at.path + "." + f.goName}, indirect, seen); err != nil {
			return err
		}
	}
	return nil
}

// table encodes a typed.Map, and reports whether it is empty.
func (w *writer) table(t *Type, table *Table) (empty bool) {
	if table.Len() == 0 {
		w.b = append(w.b, codeNil)
		return true
	}
	frozen := table.tree.Freeze()
	if w.draft == nil {
		w.frozen(t, frozen)
		return false
	}
	var stored btree.Stored
	if frozen.OnDisk() {
		stored = table.tree.Stored()
	}
	d := w.draft
	w.later(func(w *writer) {
		switch {
		case w.skipTables:
			w.count(codeMap, codeMap16, 0)
		case d.refers:
			w.reference(t, stored)
		default:
			w.frozen(t, frozen.In(d.view))
		}
	})
	return false
}

// table decodes n map entries into a [Table]. A Table stores encoded values, but each value is still decoded and
// encoded again, because another release may have encoded it differently.
func (r *reader) table(t *Type, table *Table, n int) {
	key, elem := reflect.New(t.goMap.Key()).Elem(), reflect.New(t.goMap.Elem()).Elem()
	entries := func(yield func(string, []byte) bool) {
		var b, buffer []byte
		for range n {
			key.SetZero()
			elem.SetZero()
			r.value(t.key, key)
			r.value(t.elem, elem)
			err := r.err
			if err == nil {
				b, buffer, err = t.elem.stored(buffer, elem)
			}
			if err != nil {
				r.fail(err)
				return
			}
			if !yield(treeKey(key), b) {
				return
			}
		}
	}
	if r.disk != nil {
		table.tree = r.disk.Load(n, entries)
	} else if r.holds(uint64(n)) {
		loader := btree.NewLoader(n)
		for key, value := range entries {
			loader.Add(key, value)
		}
		table.tree = loader.Tree()
	}
	if table.tree == nil {
		r.fail(fmt.Errorf("a %v has the same key twice", t.goMap))
	}
}
