package pack

import (
	"fmt"
	"reflect"
)

// A result may be read by another release than the one that has written it. That may lack a field,
// and drops it. But if the field was renamed, it would return a zero that looks right. So a result
// also has its fields that are zero: then a field that is missing is one that the writer lacks.

// WriteZeros makes [Type.Append] write the zero fields of each struct that is not zero itself. And
// [Type.DecodeKnown] then fails for a struct in which one field is unknown and another is missing.
func (t *Type) WriteZeros() { t.zeros = true }

// writtenIfZero leaves out the fields whose zero values may be large, or impossible to encode.
func (f *field) writtenIfZero(of reflect.Value) bool {
	return f.typ.form != formBinary && of.FieldByIndex(f.index).Kind() != reflect.Array
}

// checkRenamed is called for a struct that had an unknown field. Its fields begin at encoded.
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
