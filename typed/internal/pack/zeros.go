package pack

import (
	"fmt"
	"reflect"
)

// This file detects a field of a command's result that was renamed between releases of the application. The decoder
// ignores unknown fields, so it would silently leave that field zero. Results are therefore encoded with their zero
// fields, so that the decoder can tell a missing field from a zero one.

// WriteZeros makes [Type.Append] write zero-valued fields too, unless their whole struct is zero. [Type.DecodeKnown]
// can then detect a rename, which shows as one unknown and one missing field.
func (t *Type) WriteZeros() { t.zeros = true }

// writtenIfZero reports whether [Type.WriteZeros] causes the field f to be encoded even when it is zero. It is false
// for arrays and types that marshal themselves, whose zero values may be large, or impossible to encode.
func (f *field) writtenIfZero(of reflect.Value) bool {
	return f.typ.form != formBinary && of.FieldByIndex(f.index).Kind() != reflect.Array
}

// checkRenamed rescans the n encoded fields of a struct in which an unknown field was found. It fails the reader if an
// expected field is also missing, because that suggests a rename.
func (r *reader) checkRenamed(t *Type, v reflect.Value, encoded []byte, n int, unknown []byte) {
	present := map[string]bool{}
	for again := (reader{b: encoded}); n > 0; n-- {
		present[string(again.next().data)] = true
		again.skip()
	}
	for i := range t.fields {
		if f := &t.fields[i]; !present[f.name] && f.writtenIfZero(v) {
			r.fail(fieldError{fmt.Errorf("another release has written it with the field %q, which %v "+
				"lacks, and without %q; a renamed field needs its old name in a codec tag", unknown,
				v.Type(), f.name)})
			return
		}
	}
}
