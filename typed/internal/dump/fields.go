package dump

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// field is a field of a struct, or of a struct that is embedded in it.
type field struct {
	name  string
	index []int
	// private is set if the field is not exported.
	private bool
	// These are the options of the tag "json".
	omitEmpty, omitZero, quoted bool
}

// in returns the field's value in a struct. The value is readable even if the field is not exported.
func (f field) in(v reflect.Value) reflect.Value {
	value := v.FieldByIndex(f.index)
	return reflect.NewAt(value.Type(), value.Addr().UnsafePointer()).Elem()
}

// isOpaque reports whether the values of a type hold no data.
func isOpaque(t reflect.Type) bool {
	k := t.Kind()
	return (k == reflect.Func && t != reflect.TypeFor[List]()) || k == reflect.Chan || k == reflect.UnsafePointer ||
		(t.PkgPath() == "sync" && t.Name() != "Map")
}

// isSkipped reports whether a field is no part of the stored state.
func isSkipped(f reflect.StructField) bool {
	return f.Name == "_" || f.Tag.Get("codec") == "-" || isOpaque(f.Type)
}

// appendFields appends the printable fields of the struct type t, and flattens embedded structs. If t is itself
// embedded, the last argument is its field index path.
func appendFields(all []field, t reflect.Type, outer []int) []field {
	for f := range t.Fields() {
		if isSkipped(f) {
			continue
		}
		options := strings.Split(f.Tag.Get("json"), ",")
		name, index := options[0], append(slices.Clone(outer), f.Index...)
		options = options[1:]
		if f.Tag.Get("json") == "-" {
			// The tag `json:"-"` does not keep a field out of the stored state, so print the field anyway. Omit it only
			// if it is zero.
			name, options = f.Name, []string{"omitzero"}
		}
		if f.Anonymous && name == "" && f.Type.Kind() == reflect.Struct && !pack.IsTable(f.Type) && !marshals(f.Type) {
			all = appendFields(all, f.Type, index)
			continue
		}
		name = cmp.Or(name, f.Name)
		for slices.ContainsFunc(all, func(other field) bool { return other.name == name }) {
			name += "_"
		}
		all = append(all, field{
			name: name, index: index, private: !f.IsExported(),
			omitEmpty: slices.Contains(options, "omitempty"), omitZero: slices.Contains(options, "omitzero"),
			quoted: slices.Contains(options, "string") && f.Type.Kind() <= reflect.Float64,
		})
	}
	return all
}

func (p *printer) structure(v reflect.Value) {
	fields, known := p.fields[v.Type()]
	if !known {
		fields = appendFields(nil, v.Type(), nil)
		p.fields[v.Type()] = fields
	}
	private := p.private
	p.nest("{", "}", false, func(next func()) {
		for _, f := range fields {
			value := f.in(v)
			if (f.omitZero && isZero(value)) || (f.omitEmpty && isEmpty(value)) {
				continue
			}
			next()
			p.write(Quote(f.name) + ":")
			p.private = private || f.private
			if f.quoted {
				p.write(p.key(value))
			} else {
				p.value(value)
			}
		}
	})
	p.private = private
}

// isZero reports whether v is zero. It ignores user-defined IsZero methods, which might return true for a value that
// holds data.
func isZero(v reflect.Value) bool {
	return v.IsZero() || (v.Type() == timeType && v.Interface().(interface{ IsZero() bool }).IsZero())
}

func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Array, reflect.Map, reflect.Slice, reflect.String:
		return v.Len() == 0
	case reflect.Struct:
		return false
	}
	return v.IsZero()
}
