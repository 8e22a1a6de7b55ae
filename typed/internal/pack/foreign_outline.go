package pack

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// This file checks that another member can decode a value written by a user-supplied codec. This package can't parse
// that codec's bytes, so it checks the Go value against the member's schema ([Outline]).

// codecTags lists the struct tags with which common codecs rename a field.
var codecTags = []string{"json", "msgpack", "cbor", "bson", "yaml", "toml", "xml"}

// foreignName returns the name that identifies a field under a user-supplied codec. It is unknown which struct tag
// (json, cbor, ...) the codec reads, so the result joins the names from all common tags.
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

// CheckForeign is [Outline.Check] for a user-supplied codec, whose bytes this package can't parse. It returns an error
// unless *v fits the named type in schema o. t is the type of *v, and must be set up with [Rules.Foreign] and
// [Type.SetCodec].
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
		(p.code == partSlice || (p.code == partArray && uint64(v.Len()) <= p.length)):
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

// stopsAtZero reports whether the user's codec both writes field f when it is zero, and rejects unknown fields. A
// member without f could then decode no value of the struct. The test uses structs built by reflection, and returns
// false if the codec can't handle those.
func (c foreignCheck) stopsAtZero(f reflect.StructField) bool {
	without := []reflect.StructField{{Name: f.Name + "Beside", Type: reflect.TypeFor[bool]()}}
	with := append(without, reflect.StructField{Name: f.Name, Type: f.Type, Tag: f.Tag})
	sample := func(fields []reflect.StructField) any {
		return reflect.New(reflect.StructOf(fields)).Interface()
	}
	return c.root.copy(sample(with), sample(with)) == nil &&
		c.root.copy(sample(without), sample(with)) != nil
}
