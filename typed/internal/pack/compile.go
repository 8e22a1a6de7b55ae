package pack

import (
	"encoding"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Type is a Go type whose values survive encoding.
type Type struct {
	form      form
	key, elem *Type   // of a map; elem also of a list or a pointer
	fields    []field // of a struct, sorted by name
	zero      []byte  // what the zero value of formBinary marshals to; nil: see zeroBinary
	trusts    bool    // only of what Compile returns, see ReadsBack
	maxDepth  int     // likewise
	zeros     bool    // likewise, see WriteZeros
}

// ReadsBack reports whether all that [Type.Append] writes can be decoded. That is not certain if
// a part of the type marshals itself.
func (t *Type) ReadsBack() bool { return !t.trusts }

// form says how the values of a type are written.
type form uint8

const (
	formBool form = iota
	formInt
	formUint
	formFloat32
	formFloat64
	formString
	formBytes
	formTime
	formBinary // by the type's own methods
	formPointer
	formList
	formMap
	formStruct
)

type field struct {
	name  string
	index []int // through embedded structs
	typ   *Type
}

// Rules say what a type is used for.
type Rules struct {
	// Lasting values are changed between encodings, so it matters whether their parts are shared.
	Lasting bool
	// Foreign values are written by another codec, which is trusted with the types that have methods
	// for one, and with its own tags. Their Type must not be used.
	Foreign bool
}

// Compile returns how values of t are written, or what would not survive that, and what to do.
func Compile(t reflect.Type, r Rules) (*Type, error) {
	c := &compiler{Rules: r, types: map[reflect.Type]*Type{}}
	at := place{path: t.String()}
	if t.Name() != "" {
		at.path = t.Name()
	}
	compiled, err := c.compile(t, at)
	if err == nil && r.Lasting {
		err = c.checkSharing()
	}
	if err != nil {
		return nil, err
	}
	compiled.trusts, compiled.maxDepth = c.trusts, maxDepth
	if r.Lasting {
		compiled.maxDepth = maxLastingDepth
	}
	return compiled, nil
}

type compiler struct {
	Rules
	types  map[reflect.Type]*Type // the structs, and the named types that are being compiled
	uses   []use
	trusts bool // a type marshals itself
}

// place is where a type is declared.
type place struct {
	path     string
	pointer  bool // it is what a pointer points to
	unshared bool // by the tag of its field
}

// use is a place that holds a struct.
type use struct {
	place
	typ reflect.Type
}

func (p place) refuse(format string, args ...any) error {
	return fmt.Errorf("%s %s", p.path, fmt.Sprintf(format, args...))
}

func (p place) inside() place { return place{path: p.path + "[]", unshared: p.unshared} }

var timeType = reflect.TypeFor[time.Time]()

func (c *compiler) compile(t reflect.Type, at place) (*Type, error) {
	switch {
	case t == timeType:
		return &Type{form: formTime}, nil
	case t == reflect.TypeFor[time.Location]():
		return nil, at.refuse("is a time zone, which depends on the machine: store its name")
	case c.marshals(t):
		return c.compileBinary(t, at)
	}
	switch t.Kind() {
	case reflect.Bool:
		return &Type{form: formBool}, nil
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return &Type{form: formInt}, nil
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return &Type{form: formUint}, nil
	case reflect.Float32:
		return &Type{form: formFloat32}, nil
	case reflect.Float64:
		return &Type{form: formFloat64}, nil
	case reflect.String:
		return &Type{form: formString}, nil
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map, reflect.Struct:
		return c.compileComposite(t, at)
	case reflect.Interface:
		return nil, at.refuse("is an interface, so the type of its value would be lost: use a concrete " +
			"type, or a struct with a pointer for each alternative")
	}
	return nil, at.refuse("is a %v, which can't be stored: remove it, or tag its field `codec:\"-\"`",
		t.Kind())
}

func (c *compiler) compileComposite(t reflect.Type, at place) (_ *Type, err error) {
	if t.Kind() == reflect.Struct && t.Size() > 0 {
		c.uses = append(c.uses, use{at, t})
	}
	if known := c.types[t]; known != nil {
		return known, nil
	}
	p := &Type{}
	if t.Kind() == reflect.Struct {
		c.types[t] = p
	} else if t.Name() != "" {
		c.types[t] = p
		defer delete(c.types, t) // in another field it is another use of what it holds
	}
	switch t.Kind() {
	case reflect.Pointer:
		if k := t.Elem().Kind(); k == reflect.Pointer || k == reflect.Slice || k == reflect.Map {
			return nil, at.refuse("is a pointer to a %v, and one that points to nil would come back as "+
				"nil: use the %[1]v itself", k)
		}
		p.form, at.pointer = formPointer, true
		p.elem, err = c.compile(t.Elem(), at)
	case reflect.Slice, reflect.Array:
		if p.form = formList; t.Elem() == reflect.TypeFor[byte]() {
			p.form = formBytes
		}
		p.elem, err = c.compile(t.Elem(), at.inside())
	case reflect.Map:
		if part := c.unstableKey(t.Key()); part != nil {
			return nil, at.refuse("has a %v in its keys, so a key might not be found after a restart: "+
				"use strings, integers, or structs of them", part)
		}
		p.form = formMap
		if p.key, err = c.compile(t.Key(), at.inside()); err == nil {
			p.elem, err = c.compile(t.Elem(), at.inside())
		}
	default:
		p.form = formStruct
		err = c.addFields(p, t, nil, at)
		slices.SortFunc(p.fields, func(a, b field) int { return strings.Compare(a.name, b.name) })
	}
	return p, err
}

// addFields adds the fields of t, which is p itself or embedded in it.
func (c *compiler) addFields(p *Type, t reflect.Type, outer []int, in place) error {
	for f := range t.Fields() {
		if c.skips(f) {
			continue
		}
		name, option, _ := strings.Cut(f.Tag.Get("codec"), ",")
		at := place{path: in.path + "." + f.Name, unshared: option == "unshared"}
		index := append(slices.Clone(outer), f.Index...)
		inline := f.Anonymous && name == ""
		switch {
		case option != "" && !at.unshared:
			return at.refuse("has the option %q in its tag: remove it; a field that is zero is left out "+
				"anyway", option)
		case inline && f.Type.Kind() == reflect.Pointer:
			return at.refuse("is an embedded pointer, which might come back as nil: give the field a " +
				"name, or embed the struct itself")
		case inline && f.Type.Kind() == reflect.Struct:
			if err := c.addFields(p, f.Type, index, at); err != nil {
				return err
			}
			continue
		case !f.IsExported():
			return at.refuse("is not exported, so it would be lost: export it, give %v the methods "+
				"MarshalBinary and UnmarshalBinary, or tag the field `codec:\"-\"` if it may be lost", t)
		case name == "":
			name = f.Name
		}
		if slices.ContainsFunc(p.fields, func(other field) bool { return other.name == name }) {
			return at.refuse("is stored as %q, like another field, so one of them would be lost: "+
				"rename it, or tag it `codec:\"OtherName\"`", name)
		}
		typ, err := c.compile(f.Type, at)
		if err != nil {
			return err
		}
		p.fields = append(p.fields, field{name, index, typ})
	}
	return nil
}

// skips reports whether a field is meant not to be stored.
func (c *compiler) skips(f reflect.StructField) bool {
	return f.Name == "_" || f.Tag.Get("codec") == "-" ||
		c.Foreign && strings.Contains(string(f.Tag), `:"-"`)
}

// unstableKey returns the part of a map's key that may not be equal to itself after decoding.
func (c *compiler) unstableKey(t reflect.Type) reflect.Type {
	switch k := t.Kind(); {
	case t == timeType, k == reflect.Pointer, k == reflect.Float32, k == reflect.Float64:
		return t
	case c.marshals(t):
	case k == reflect.Array:
		return c.unstableKey(t.Elem())
	case k == reflect.Struct:
		for f := range t.Fields() {
			if f.Name != "_" && c.skips(f) {
				return f.Type
			}
			if part := c.unstableKey(f.Type); part != nil {
				return part
			}
		}
	}
	return nil
}

// checkSharing refuses a pointer that may well point to something that is also reached in another
// way, as in a list with an index.
func (c *compiler) checkSharing() error {
	for i, a := range c.uses {
		for j, b := range c.uses {
			if i != j && a.typ == b.typ && a.pointer && !a.unshared && !b.unshared {
				return a.refuse("may point to the same %v as %s, and after a restart they would be two: "+
					"keep each in one place and refer to it by an id, or tag the field `codec:\",unshared\"` "+
					"if that never happens", a.typ, b.path)
			}
		}
	}
	return nil
}

// marshals reports whether t encodes itself.
func (c *compiler) marshals(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[encoding.BinaryMarshaler]()) &&
		p.Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]()) ||
		c.Foreign && hasMethod(t, "MarshalText", "MarshalJSON", "GobEncode", "ProtoReflect")
}

func hasMethod(t reflect.Type, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, ok := reflect.PointerTo(t).MethodByName(name)
		return ok
	})
}

func (c *compiler) compileBinary(t reflect.Type, at place) (*Type, error) {
	if t.Kind() == reflect.Struct && t.NumField() > 1 {
		for f := range t.Fields() {
			if f.Anonymous && (c.marshals(f.Type) || f.Type.Kind() == reflect.Pointer &&
				c.marshals(f.Type.Elem())) {
				return nil, at.refuse("embeds %v, whose methods would encode nothing but that field: give "+
					"the field a name", f.Type)
			}
		}
	}
	c.trusts = true
	return &Type{form: formBinary, zero: zeroBinary(t)}, nil
}

// zeroBinary returns what the zero value marshals to, if that unmarshals to the zero value. Only
// then is it the same to leave such a field out.
func zeroBinary(t reflect.Type) (zero []byte) {
	defer func() { _ = recover() }() // the zero value may be unusable
	v := reflect.New(t)
	b, err := v.Interface().(encoding.BinaryMarshaler).MarshalBinary()
	if err != nil || v.Interface().(encoding.BinaryUnmarshaler).UnmarshalBinary(b) != nil ||
		!v.Elem().IsZero() {
		return nil
	}
	return append([]byte{}, b...)
}
