package dump

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Records passes each record of the state that pointer points to to visit, field by field, and returns visit's first error.
// It leaves out the fields that o.Replace replaces.
func Records(pointer any, o Options, visit func(bridge.Record) error) (err error) {
	w := &recordWalker{p: &printer{Options: o, fields: map[reflect.Type][]field{}}, visit: visit}
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("a value can't be read: %v", cause)
		}
	}()
	w.walk(reflect.ValueOf(pointer).Elem(), nil, nil)
	return w.p.err
}

type recordWalker struct {
	p     *printer
	visit func(bridge.Record) error
}

// walk visits the records in v. outer has the types around v: a recursive type is one record from its second level on.
func (w *recordWalker) walk(v reflect.Value, path []string, outer []reflect.Type) {
	t, r := v.Type(), bridge.Record{Field: Quote(strings.Join(path, "."))}
	switch k := t.Kind(); {
	case k == reflect.Struct && w.p.Replace != nil && w.p.Replace(v.Addr().Interface()) != nil:
	case pack.IsTable(t):
		w.table(r, v)
	case marshals(t) || t.ConvertibleTo(timeType) || slices.Contains(outer, t):
		w.emit(r, v)
	case k == reflect.Pointer:
		if !v.IsNil() {
			w.walk(v.Elem(), path, append(outer, t))
		}
	case k == reflect.Struct:
		private := w.p.private
		for _, f := range appendFields(nil, t, nil) {
			w.p.private = private || f.private
			w.walk(f.in(v), append(path, f.name), append(outer, t))
		}
		w.p.private = private
	case k == reflect.Map:
		for _, e := range w.p.sortedEntries(v) {
			r.Key = e.key
			w.emit(r, addressable(e.value))
		}
	case k == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		r.InSlice = true
		for i := range v.Len() {
			w.emit(r, v.Index(i))
		}
	default:
		w.emit(r, v)
	}
}

func (w *recordWalker) table(r bridge.Record, v reflect.Value) {
	types := v.Type().Field(0).Type.Elem()
	key, value := reflect.New(types.In(0)), reflect.New(types.Out(0))
	pack.TableIn(v).Range(nil, pack.Range{}, key.Interface(), value.Interface(), func() bool {
		r.Key, r.IsSorted, r.StoredKey = w.p.key(key.Elem()), true, pack.StoredKey(key.Elem())
		w.emit(r, value.Elem())
		return w.p.err == nil
	})
}

func (w *recordWalker) emit(r bridge.Record, value reflect.Value) {
	r.Value = w.p.text(value)
	if w.p.err == nil {
		w.p.err = w.visit(r)
	}
}
