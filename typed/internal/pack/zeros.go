package pack

import (
	"fmt"
	"reflect"
)

// A command's result may be decoded by a different release of the application than the one that encoded it. The reader
// drops fields that it doesn't know. But if a field was renamed, the reader would return a plausible zero. To detect
// that, results include their zero fields, so a missing field means that the writer doesn't have it.

// WriteZeros enables the detection of renamed fields. [Type.Append] then also writes zero fields, unless their whole
// struct is zero. [Type.DecodeKnown] assumes a rename, and fails, if a struct has both an unknown field and a missing
// field.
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
