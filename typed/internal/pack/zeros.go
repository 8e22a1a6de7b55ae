package pack

import (
	"fmt"
	"reflect"
)

// A command's result may be decoded by a different release of the application than the one that encoded it. The reader
// drops fields that it doesn't know. But if a field was renamed, the reader would return a plausible zero. To detect
// that, results include their zero fields, so a missing field means that the writer doesn't have it.

// WriteZeros makes [Type.Append] write the zero fields of each struct that is not zero itself. It also makes
// [Type.DecodeKnown] fail for a struct in which one field is unknown and another is missing.
func (t *Type) WriteZeros() { t.zeros = true }

// writtenIfZero reports whether [Type.WriteZeros] causes the field f to be encoded even when it is zero. It is false
// for arrays and types that marshal themselves, whose zero values may be large, or impossible to encode.
func (f *field) writtenIfZero(of reflect.Value) bool {
	return f.typ.form != formBinary && of.FieldByIndex(f.index).Kind() != reflect.Array
}

// checkRenamed is called for a struct that had an unknown field. It fails if a known field is missing too, which
// suggests a rename. encoded begins with the struct's n fields.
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
