package pack

import (
	"fmt"
	"reflect"
)

// This file detects renamed fields in a command's result, which may be encoded and decoded by different releases of the
// application. The decoder ignores unknown fields, so a renamed field would silently be left zero. To detect that,
// results are encoded with their zero fields included. If a field is missing, the encoder's struct must have lacked it.

// WriteZeros makes [Type.Append] write zero-valued fields too, unless their whole struct is zero. That lets
// [Type.DecodeKnown] detect a renamed field: it fails if an encoded struct has an unknown field and also lacks an
// expected one.
func (t *Type) WriteZeros() { t.zeros = true }

// writtenIfZero reports whether [Type.WriteZeros] causes the field f to be encoded even when it is zero. It is false
// for arrays and types that marshal themselves, whose zero values may be large, or impossible to encode.
func (f *field) writtenIfZero(of reflect.Value) bool {
	return f.typ.form != formBinary && of.FieldByIndex(f.index).Kind() != reflect.Array
}

// checkRenamed is called after decoding a struct whose encoding had an unknown field. It fails the reader if the
// encoding also lacks an expected field, because the field was then probably renamed. The argument encoded starts at
// the first of the struct's n encoded fields.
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
