package explore

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

// immutable are the types whose copies may share memory.
var immutable = []reflect.Type{
	reflect.TypeFor[[]byte](), reflect.TypeFor[time.Time](), reflect.TypeFor[*rand.Rand](),
	reflect.TypeFor[raft.Entry](), reflect.TypeFor[error](),
	reflect.TypeFor[raft.Configuration](), reflect.TypeFor[logmanager.Write](),
	reflect.TypeFor[core.Options](), reflect.TypeFor[*options](), reflect.TypeFor[disk](),
}

// clone returns a deep copy. Two pointers to one value become pointers to two values; only a core
// in a Host has such pointers.
func (m *machine) clone() *machine {
	unshareMachine(reflect.ValueOf(&m).Elem())
	return m
}

var unshareMachine = unsharer(reflect.TypeFor[*machine]())

// unsharer returns a function that replaces all that a value refers to by copies; nil: values of
// that type refer to nothing that changes.
func unsharer(t reflect.Type) func(reflect.Value) {
	if slices.Contains(immutable, t) {
		return nil
	}
	switch t.Kind() {
	case reflect.Struct:
		return structUnsharer(t)
	case reflect.Array:
		return elementsUnsharer(t)
	case reflect.Interface:
		byType := map[reflect.Type]func(reflect.Value){}
		return func(v reflect.Value) {
			if v.IsNil() {
				return
			}
			held := v.Elem()
			if _, known := byType[held.Type()]; !known {
				byType[held.Type()] = unsharer(held.Type())
			}
			v.Set(copyOf(held, byType[held.Type()]))
		}
	case reflect.Pointer:
		target := unsharer(t.Elem())
		return func(v reflect.Value) {
			if !v.IsNil() {
				v.Set(copyOf(v.Elem(), target).Addr())
			}
		}
	case reflect.Slice:
		elements := elementsUnsharer(t)
		return func(v reflect.Value) {
			shared := v.Slice(0, v.Len())
			v.SetZero()
			v.Grow(shared.Len())
			v.SetLen(shared.Len())
			reflect.Copy(v, shared)
			if elements != nil {
				elements(v)
			}
		}
	case reflect.Map:
		element := unsharer(t.Elem())
		return func(v reflect.Value) {
			if v.IsNil() {
				return
			}
			own := reflect.MakeMapWithSize(t, v.Len())
			for key, value := range v.Seq2() {
				own.SetMapIndex(key, copyOf(value, element))
			}
			v.Set(own)
		}
	}
	return nil
}

func structUnsharer(t reflect.Type) func(reflect.Value) {
	var indexes []int
	var fields []func(reflect.Value)
	for i := range t.NumField() {
		if field := unsharer(t.Field(i).Type); field != nil {
			indexes, fields = append(indexes, i), append(fields, field)
		}
	}
	if fields == nil {
		return nil
	}
	return func(v reflect.Value) {
		for n, i := range indexes {
			if f := v.Field(i); f.Kind() != reflect.Slice || f.Cap() > 0 {
				fields[n](writable(f))
			}
		}
	}
}

func elementsUnsharer(t reflect.Type) func(reflect.Value) {
	element := unsharer(t.Elem())
	if element == nil {
		return nil
	}
	return func(v reflect.Value) {
		for i := range v.Len() {
			element(v.Index(i))
		}
	}
}

func copyOf(v reflect.Value, unshare func(reflect.Value)) reflect.Value {
	own := reflect.New(v.Type()).Elem()
	own.Set(v)
	if unshare != nil {
		unshare(own)
	}
	return own
}

// writable returns a field so that it can be set although it is not exported.
func writable(field reflect.Value) reflect.Value {
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
}
