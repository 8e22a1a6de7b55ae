package pack

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// An Outline describes the types that another member can decode. Bytes from a user's custom (foreign) codec can't be
// checked against it, because their format is unknown. So this file checks the decoded Go value instead.

// codecTags lists the struct tags with which common codecs rename a field.
var codecTags = []string{"json", "msgpack", "cbor", "bson", "yaml", "toml", "xml"}

// foreignName returns the name by which members identify a field when they compare their types and a custom codec is in
// use. We don't know which struct tag that codec reads (json, cbor, ...), so the result joins the names from all common
// tags.
func foreignName(f *field, tag reflect.StructTag) string {
	var names []string
	for _, key := range codecTags {
		name, _, _ := strings.Cut(tag.Get(key), ",")
		if name != "" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if names == nil {
		return f.name
	}
	return strings.Join(names, ",")
}

// CheckForeign returns an error if the Go value *v does not fit the named type in o. It replaces [Outline.Check] when
// the user has a custom codec, whose bytes this package can't parse. t must be compiled with [Rules.Foreign], and
// [Type.SetCodec] must have been called.
func (o *Outline) CheckForeign(name []byte, t *Type, v any) error {
	f := o.parts[plainParts].field(hashName(name))
	if f == nil {
		return fmt.Errorf("there is no %q", name)
	}
	return foreignCheck{o, t}.value(&o.parts[f.part], t, reflect.ValueOf(v).Elem())
}

type foreignCheck struct {
	*Outline
	root *Type
}

var errOtherType = errors.New("the value does not fit into its type")

func (c foreignCheck) value(p *part, t *Type, v reflect.Value) (err error) {
	if p.code == partPointer { // other codecs encode a pointer like the value that it points to
		p = &c.parts[p.elem]
	}
	switch {
	case p.code == partAny, t.form == formPointer && v.IsNil():
	case t.form == formPointer:
		return c.value(p, t.elem, v.Elem())
	case t.form == formBinary && p.code == partOwn:
	case t.form == formStruct && p.code == partStruct:
		return c.fields(p, t, v)
	case t.form == formList &&
		(p.code == partSlice || p.code == partArray && uint64(v.Len()) <= p.length):
		for i := 0; i < v.Len() && err == nil; i++ {
			err = c.value(&c.parts[p.elem], t.elem, v.Index(i))
		}
	case t.form == formMap && p.code == partMap:
		key, elem := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		for i := v.MapRange(); err == nil && i.Next(); {
			key.SetIterKey(i)
			elem.SetIterValue(i)
			if err = c.value(&c.parts[p.key], t.key, key); err == nil {
				err = c.value(&c.parts[p.elem], t.elem, elem)
			}
		}
	case t.form > formTime:
		return errOtherType
	default:
		w := t.newWriter(OmitZero)
		w.value(t, v)
		r := reader{b: w.b}
		c.check(&r, p)
		return r.end()
	}
	return err
}

func (c foreignCheck) fields(p *part, t *Type, v reflect.Value) error {
	for i := range t.fields {
		f := &t.fields[i]
		declared, value := v.Type().FieldByIndex(f.index), v.FieldByIndex(f.index)
		theirs := p.field(hashName(foreignName(f, declared.Tag)))
		switch {
		case theirs != nil:
			if err := c.value(&c.parts[theirs.part], f.typ, value); err != nil {
				return fmt.Errorf("in the field %q, %w", f.goName, err)
			}
		case !value.IsZero():
			return fmt.Errorf("there is no field %q", f.goName)
		case c.stopsAtZero(declared):
			return fmt.Errorf("there is no field %q, and the codec writes that even if it is zero: tag it "+
				"with omitempty, or add a command instead", f.goName)
		}
	}
	return nil
}

// stopsAtZero reports whether the field f, even when it is zero, breaks decoding on a member whose struct lacks f. To
// find out, it encodes a test struct that has f with the custom codec, and decodes the bytes into a struct without f.
// It returns false if the codec can't handle the test structs at all.
func (c foreignCheck) stopsAtZero(f reflect.StructField) bool {
	without := []reflect.StructField{{Name: f.Name + "Beside", Type: reflect.TypeFor[bool]()}}
	with := append(without, reflect.StructField{Name: f.Name, Type: f.Type, Tag: f.Tag})
	sample := func(fields []reflect.StructField) any {
		return reflect.New(reflect.StructOf(fields)).Interface()
	}
	return c.root.copy(sample(with), sample(with)) == nil &&
		c.root.copy(sample(without), sample(with)) != nil
}
