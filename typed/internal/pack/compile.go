package pack

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
)

// Type is the compiled description of a Go type whose values survive encoding and decoding.
type Type struct {
	form form
	// key and elem are the key and element types of a map or table. Lists and pointers have only elem.
	key, elem *Type
	// fields holds the stored fields of a struct, sorted by name.
	fields []field
	// own describes the behavior of the type's MarshalBinary and UnmarshalBinary methods, if it has them.
	own ownType
	// lost lists the fields that are not encoded because the struct inherits its marshaling methods from an embedded
	// field.
	lost []field
	// inert is true if encoding is lossless for every value of this type, so that [Type.Inspect] can skip it.
	inert bool
	// flat is true if values refer to no mutable memory, so that a shallow copy is a full copy.
	flat bool
	// goMap is set only for a typed.Map[K, V]. It is the type map[K]V, which has the same encoding.
	goMap reflect.Type

	// The remaining fields are set only on the root Type, which Compile returns.
	name  string
	rules Rules
	// callsUserCode is true if a part of the type marshals itself, so that decoding may fail. See ReadsBack.
	callsUserCode bool
	// zeros is true if struct fields are encoded even when they are zero. See [Type.WriteZeros].
	zeros bool

	// wrapsTimes is true if the type contains a wrapper around time.Time. See SetLocalTimes.
	wrapsTimes bool
	// hasTimes is true if the type contains a time.Time, or such a wrapper.
	hasTimes bool

	// copy copies a value by encoding and decoding it with the user's codec. [Type.SetCodec] sets it.
	copy func(to, from any) error
}

// ReadsBack reports whether the output of [Type.Append] is guaranteed to be decodable. It returns false if decoding
// calls a user's UnmarshalBinary method, which may fail.
func (t *Type) ReadsBack() bool { return !t.callsUserCode }

// form is the kind of encoding that a type uses.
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
	formBinary // encoded by the type's own marshaling methods
	formPointer
	formList
	formMap
	formStruct
	formTable
)

type field struct {
	name, goName string
	// index is the path for reflect.Value.FieldByIndex, which may lead through embedded structs.
	index []int
	typ   *Type
	// unshared is true if the field, or an embedded struct that contains it, has the tag `codec:",unshared"`. The tag
	// turns off the checks for pointer aliasing.
	unshared bool
}

// Rules are the options of [Compile]. They decide which types it accepts.
type Rules struct {
	// Lasting is set for long-lived values, such as a state machine's state. It enables the check for aliased pointers.
	// Decoding turns two pointers to one object into two objects, so later updates would behave differently after a
	// restart.
	Lasting bool
	// Foreign is set if the user supplies the codec. The compiled Type then only runs checks, and can't encode or
	// decode. The codec is trusted with its struct tags, and with types that marshal themselves.
	Foreign bool
	// Tables allows the compiled type to be a typed.Map, or to have typed.Map fields, also in nested structs.
	Tables bool
}

// Compile analyzes t. If a part of t would not survive encoding, the error names that part and says how to fix it.
func Compile(t reflect.Type, r Rules) (*Type, error) {
	c, at := newCompiler(r), placeOf(t)
	compiled, err := c.compile(t, at)
	if err == nil && r.Lasting {
		err = c.checkSharing()
	}
	if err == nil && r.Tables {
		err = compiled.checkTables(at, false, map[*Type]bool{})
	}
	if err != nil {
		return nil, err
	}
	compiled.name, compiled.rules, compiled.callsUserCode = at.path, r, c.callsUserCode
	compiled.wrapsTimes, compiled.hasTimes = c.wrapsTimes, c.wrapsTimes || c.hasTimes
	return compiled, nil
}

type compiler struct {
	Rules
	// types caches compiled structs and the types currently being compiled, so that compiling a recursive type
	// terminates.
	types map[reflect.Type]*Type
	uses  []use
	// callsUserCode is set once a type that marshals itself has been found.
	callsUserCode bool
	// shallow skips the analysis of types with marshaling methods, and of the value type of a typed.Map.
	shallow bool

	// wrapsTimes is set once the analysis has found a type that only wraps a time.Time, such as struct{ time.Time }.
	wrapsTimes bool
	// hasTimes is set once the analysis has found a time.Time.
	hasTimes bool
}

func newCompiler(r Rules) *compiler { return &compiler{Rules: r, types: map[reflect.Type]*Type{}} }

// place identifies a field or element within the type being compiled, by a path such as "State.Users[]". Error messages
// include the path.
type place struct {
	path string
	// pointer is true if the value at this path is behind a pointer, and so may be aliased.
	pointer bool
	// unshared is true inside a field with the tag `codec:",unshared"`, which turns off the checks for pointer
	// aliasing.
	unshared bool
}

func placeOf(t reflect.Type) place { return place{path: cmp.Or(t.Name(), t.String())} }

// use records one field or element in which a struct type occurs. checkSharing compares these records to find possible
// pointer aliasing.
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
		c.hasTimes = true
		return &Type{form: formTime, flat: true}, nil
	case t == reflect.TypeFor[time.Location]():
		return nil, at.refuse("is a time zone, which depends on the machine: store its name")
	case c.marshals(t):
		return c.compileBinary(t, at)
	case IsTable(t):
		return c.compileTable(t, at)
	}
	switch t.Kind() {
	case reflect.Bool:
		return &Type{form: formBool, inert: true, flat: true}, nil
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return &Type{form: formInt, inert: true, flat: true}, nil
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return &Type{form: formUint, inert: true, flat: true}, nil
	case reflect.Float32:
		return &Type{form: formFloat32, inert: true, flat: true}, nil
	case reflect.Float64:
		return &Type{form: formFloat64, inert: true, flat: true}, nil
	case reflect.String:
		// The user's codec may change a string; see Inspection.tryString.
		return &Type{form: formString, inert: !c.Foreign || !c.Lasting, flat: true}, nil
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
		// Cache t only while compiling it, to stop infinite recursion. A later cache hit would hide the structs inside
		// t from the check for aliased pointers.
		defer delete(c.types, t)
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
		p.form = formList
		if t.Elem() == reflect.TypeFor[byte]() {
			p.form = formBytes
		}
		p.elem, err = c.compile(t.Elem(), at.inside())
		p.inert = err == nil && t.Kind() == reflect.Array && p.elem.inert
		p.flat = err == nil && t.Kind() == reflect.Array && p.elem.flat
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
		p.inert = !slices.ContainsFunc(p.fields, func(f field) bool { return !f.typ.inert })
		p.flat = !slices.ContainsFunc(p.fields, func(f field) bool { return !f.typ.flat })
	}
	return p, err
}

// Tag is the parsed form of a field's `codec:"..."` struct tag.
type Tag struct {
	// Name is the name under which the field is stored. It is empty if that is the field's own name.
	Name string
	// Unshared is set by the tag `codec:",unshared"`, which turns off the checks for pointer aliasing. With it, the
	// user promises that commands never modify memory that this field shares with another.
	Unshared bool
	// Small is set by the tag `codec:",small"`. With it, the user declares that the field is cheap to copy, so
	// package typed may deep-copy it before each command in order to roll back a failed command.
	Small bool
	// Random is set by the tag `codec:",random"`. With it, the user declares that the field of a command's argument may
	// differ between the attempts of one request.
	Random bool
	// Unknown is the first unrecognized option in the struct tag, or empty if there is none.
	Unknown string
}

// TagOf parses the tag of a field.
func TagOf(f reflect.StructField) Tag {
	name, options, _ := strings.Cut(f.Tag.Get("codec"), ",")
	tag := Tag{Name: name}
	for option := range strings.SplitSeq(options, ",") {
		switch option {
		case "unshared":
			tag.Unshared = true
		case "small":
			tag.Small = true
		case "random":
			tag.Random = true
		default:
			tag.Unknown = cmp.Or(tag.Unknown, option)
		}
	}
	return tag
}

// addFields compiles the fields of the struct type t, and appends them to p.fields. It calls itself to flatten embedded
// structs, with outer set to the embedded struct's field index path.
func (c *compiler) addFields(p *Type, t reflect.Type, outer []int, in place) error {
	for f := range t.Fields() {
		if c.skips(f) {
			continue
		}
		tag := TagOf(f)
		name, at := tag.Name, place{path: in.path + "." + f.Name, unshared: tag.Unshared}
		index := append(slices.Clone(outer), f.Index...)
		inline := f.Anonymous && name == "" && !IsTable(f.Type)
		switch {
		case tag.Unknown != "":
			return at.refuse("has the option %q in its tag: remove it; a field that is zero is left out "+
				"anyway", tag.Unknown)
		case inline && f.Type.Kind() == reflect.Pointer:
			return at.refuse("is an embedded pointer, which might come back as nil: give the field a " +
				"name, or embed the struct itself")
		case inline && f.Type.Kind() == reflect.Struct:
			before := len(p.fields)
			if err := c.addFields(p, f.Type, index, at); err != nil {
				return err
			}
			for i := before; i < len(p.fields) && at.unshared; i++ {
				p.fields[i].unshared = true
			}
			continue
		case !f.IsExported():
			return at.refuse("is not exported, so it would be lost: export it, or tag it `codec:\"-\"` if "+
				"it may be lost. If %v is from another package, wrap it in a type of your own that has the "+
				"methods MarshalBinary and UnmarshalBinary, see docs/service/TYPED_STATE.md", t)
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
		p.fields = append(p.fields, field{name, f.Name, index, typ, at.unshared})
	}
	return nil
}

// skips reports whether a field is excluded from the encoding, because it is named _ or tagged "-".
func (c *compiler) skips(f reflect.StructField) bool {
	return f.Name == "_" || f.Tag.Get("codec") == "-" ||
		(c.Foreign && strings.Contains(string(f.Tag), `:"-"`))
}

// unstableKey checks that a map key of type t still equals the original after encoding and decoding. It returns the
// component type that may break equality, such as a pointer, float or time.Time, or nil if the key type is safe.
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

// checkSharing rejects a type that may contain aliased pointers, such as a struct with both a []*User and a
// map[string]*User. Both fields may refer to the same User, which decoding would turn into two separate copies.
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
