package pack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"reflect"
)

// Outline describes a set of named types, so that another member can tell which encoded values this program can decode.
// It is small enough to send, because it has only a hash of each name. Its format is in docs/internals/FORMAT.md.
type Outline struct {
	// parts lists the schema's types: first the primitives, then a root struct with one field per named type, then the
	// other composite types.
	parts []part
}

// part is one type in an [Outline]. It refers to other types by their indexes in Outline.parts.
type part struct {
	code      byte
	length    uint64 // length of an array
	key, elem int
	fields    []outlinedField
	// name is the [stableName] of the Go type. It is not encoded.
	name string
}

type outlinedField struct {
	name uint32
	part int
}

// These codes identify the kinds of types in an [Outline]. Codes below plainParts are primitives. Their index in
// Outline.parts equals their code, so they need not be encoded.
const (
	partAny  = 0 // any value is accepted
	partBool = 1
	// Codes 2 to 5 stand for int8, int16, int32 and int64.
	partInt8 = 2
	// Codes 6 to 9 stand for uint8, uint16, uint32 and uint64.
	partUint8   = 6
	partFloat32 = 10
	partFloat64 = 11
	partString  = 12
	partBytes   = 13
	partTime    = 14
	partOwn     = 15

	plainParts = 16

	partStruct    = 16
	partPointer   = 17
	partSlice     = 18
	partArray     = 19
	partByteArray = 20
	partMap       = 21
)

// Named is an input to [NewOutline]: a type, and the name under which the schema lists it. If Type is nil, the schema
// accepts any value under that name.
type Named struct {
	Name   string
	Type   *Type
	GoType reflect.Type
}

// NewOutline builds a compact schema of the given types. Other members use it to check which values this program can
// decode.
func NewOutline(types []Named) *Outline {
	b := outliner{Outline: emptyOutline(), numbers: map[reflect.Type]int{}}
	b.parts = append(b.parts, part{code: partStruct})
	for _, t := range types {
		number := partAny
		if t.Type != nil {
			b.foreign = t.Type.rules.Foreign
			number = b.add(t.Type, t.GoType)
		}
		b.parts[plainParts].addField(t.Name, number)
	}
	return b.Outline
}

func emptyOutline() *Outline {
	o := &Outline{parts: make([]part, plainParts)}
	for code := range o.parts {
		o.parts[code].code = byte(code)
	}
	return o
}

type outliner struct {
	*Outline
	numbers map[reflect.Type]int
	foreign bool
}

// add adds a type to the schema that is being built, unless it is already there. It returns the type's index in
// b.parts.
func (b outliner) add(t *Type, goType reflect.Type) int {
	switch kinds[t.form] {
	case KindBool:
		return partBool
	case KindInt:
		return partInt8 + widthOf(goType)
	case KindUint:
		return partUint8 + widthOf(goType)
	case KindFloat:
		return partFloat32 + widthOf(goType) - 2
	case KindString:
		return partString
	case KindTime:
		return partTime
	case KindOwn:
		return partOwn
	case KindBytes:
		if goType.Kind() == reflect.Slice {
			return partBytes
		}
	}
	if t.form == formTable {
		goType = t.goMap
	}
	number, known := b.numbers[goType]
	if !known {
		number = len(b.parts)
		b.numbers[goType], b.parts = number, append(b.parts, part{})
		p := b.composite(t, goType)
		p.name = stableName(goType)
		b.parts[number] = p
	}
	return number
}

// widthOf returns 0, 1, 2 or 3 for a numeric type of 8, 16, 32 or 64 bits.
func widthOf(number reflect.Type) int {
	return map[int]int{8: 0, 16: 1, 32: 2, 64: 3}[number.Bits()]
}

func (b outliner) composite(t *Type, goType reflect.Type) part {
	switch kind := kinds[t.form]; {
	case kind == KindBytes:
		return part{code: partByteArray, length: uint64(goType.Len())}
	case kind == KindPointer:
		return part{code: partPointer, elem: b.add(t.elem, goType.Elem())}
	case kind == KindList && goType.Kind() == reflect.Array:
		return part{code: partArray, length: uint64(goType.Len()), elem: b.add(t.elem, goType.Elem())}
	case kind == KindList:
		return part{code: partSlice, elem: b.add(t.elem, goType.Elem())}
	case kind == KindMap:
		return part{code: partMap, key: b.add(t.key, goType.Key()), elem: b.add(t.elem, goType.Elem())}
	}
	p := part{code: partStruct}
	for _, f := range t.fields {
		name, declared := f.name, goType.FieldByIndex(f.index)
		if b.foreign {
			name = foreignName(&f, declared.Tag)
		}
		p.addField(name, b.add(f.typ, declared.Type))
	}
	return p
}

func (p *part) addField(name string, number int) {
	if f := p.field(hashName(name)); f != nil {
		// Two field names have the same hash, so they can't be told apart. Accept a value of any type for both.
		f.part = partAny
		return
	}
	p.fields = append(p.fields, outlinedField{hashName(name), number})
}

func (p *part) field(name uint32) *outlinedField {
	for i := range p.fields {
		if p.fields[i].name == name {
			return &p.fields[i]
		}
	}
	return nil
}

// hashName is FNV-1a.
func hashName[T string | []byte](name T) uint32 {
	h := uint32(2166136261)
	for i := range len(name) {
		h = (h ^ uint32(name[i])) * 16777619
	}
	return h
}

// Append appends the encoding of the outline.
func (o *Outline) Append(b []byte) []byte {
	for _, p := range o.parts[plainParts:] {
		b = append(b, p.code)
		switch p.code {
		case partStruct:
			b = binary.AppendUvarint(b, uint64(len(p.fields)))
			for _, f := range p.fields {
				b = binary.AppendUvarint(be.AppendUint32(b, f.name), uint64(f.part))
			}
		case partArray, partByteArray:
			b = binary.AppendUvarint(b, p.length)
		case partMap:
			b = binary.AppendUvarint(b, uint64(p.key))
		}
		if p.code != partStruct && p.code != partByteArray {
			b = binary.AppendUvarint(b, uint64(p.elem))
		}
	}
	return b
}

var errOutline = errors.New("the outline is damaged, or of a later release")

// DecodeOutline decodes the output of [Outline.Append].
func DecodeOutline(b []byte) (*Outline, error) {
	o, r, highest := emptyOutline(), reader{b: b}, 0
	varint := func() uint64 {
		n, size := binary.Uvarint(r.b)
		if size <= 0 {
			r.fail(errShort)
			return 0
		}
		r.b = r.b[size:]
		return n
	}
	reference := func() int {
		n := int(min(varint(), math.MaxInt32))
		highest = max(highest, n)
		return n
	}
	for len(r.b) > 0 {
		p := part{code: byte(r.number(0))}
		switch p.code {
		case partStruct:
			for n := varint(); n > 0 && r.err == nil; n-- {
				p.fields = append(p.fields, outlinedField{uint32(r.number(2)), reference()})
			}
		case partPointer, partSlice:
			p.elem = reference()
		case partArray:
			p.length, p.elem = varint(), reference()
		case partByteArray:
			p.length = varint()
		case partMap:
			p.key, p.elem = reference(), reference()
		default:
			return nil, errOutline
		}
		o.parts = append(o.parts, p)
	}
	if r.err != nil || len(o.parts) <= max(highest, plainParts) ||
		o.parts[plainParts].code != partStruct {
		return nil, errOutline
	}
	return o, nil
}

// Has reports whether the schema o has a type with the given name.
func (o *Outline) Has(name []byte) bool { return o.parts[plainParts].field(hashName(name)) != nil }

// SetNumber stores a number in the outline under the given name. Every release can decode the result, because the
// number is encoded as the length of an array type.
func (o *Outline) SetNumber(name string, n uint64) {
	o.parts = append(o.parts, part{code: partByteArray, length: n})
	o.parts[plainParts].addField(name, len(o.parts)-1)
}

// Number returns the number that [Outline.SetNumber] has stored under the given name, or 0.
func (o *Outline) Number(name string) uint64 {
	if f := o.parts[plainParts].field(hashName(name)); f != nil {
		return o.parts[f.part].length
	}
	return 0
}

// Check looks up a type by name in the schema o, and returns an error if [Type.Decode] could not decode the given bytes
// as that type. It can't detect duplicate map keys, or errors that a user's UnmarshalBinary method would return.
func (o *Outline) Check(name, value []byte) error { return o.checkNamed(name, reader{b: value}) }

func (o *Outline) checkNamed(name []byte, r reader) error {
	f := o.parts[plainParts].field(hashName(name))
	if f == nil {
		return fmt.Errorf("there is no %q", name)
	}
	if f.part == partAny {
		// Any value is allowed here. Don't parse it, because a custom codec may not produce MessagePack.
		return nil
	}
	o.check(&r, &o.parts[f.part])
	return r.end()
}

// check reads one encoded value from r without storing it, and sets r.err if the value does not fit the type p.
func (o *Outline) check(r *reader, p *part) {
	r.depth++
	if r.depth > 2*maxLastingDepth {
		r.fail(tooDeep(2 * maxLastingDepth))
	}
	if p.code == partAny {
		r.skip()
	} else if p.code == partPointer && r.has(1) && r.b[0] != codeNil {
		o.check(r, &o.parts[p.elem])
	} else if it := r.next(); r.err == nil && !o.fits(r, p, it) {
		r.fail(fmt.Errorf("%s does not fit into its type", formNames[it.form]))
	}
	r.depth--
}

// fits reports whether a MessagePack value can be decoded as type p. The last argument is the value's header. Any list
// or map elements are read from r.
func (o *Outline) fits(r *reader, p *part, it item) bool {
	switch c, n := p.code, it.number; it.form {
	case formPointer:
		return c == partPointer || c == partSlice || c == partBytes || c == partMap
	case formBool:
		return c == partBool
	case formInt:
		return c-partInt8 < 4 && int64(n) >= -1<<(8<<(c-partInt8)-1)
	case formUint:
		return (c-partInt8 < 4 && n>>(8<<(c-partInt8)-1) == 0) ||
			(c-partUint8 < 4 && n>>(8<<(c-partUint8)) == 0)
	case formFloat32:
		return c == partFloat32 || c == partFloat64
	case formFloat64:
		return c == partFloat64
	case formString:
		return c == partString
	case formTime:
		return c == partTime
	case formBytes:
		return c == partBytes || c == partOwn || (c == partByteArray && uint64(len(it.data)) <= p.length)
	case formList:
		if c != partSlice && (c != partArray || n > p.length) {
			return false
		}
		for ; n > 0 && r.err == nil; n-- {
			o.check(r, &o.parts[p.elem])
		}
		return true
	}
	for n := it.number; n > 0 && r.err == nil; n-- {
		switch p.code {
		case partMap:
			o.check(r, &o.parts[p.key])
			o.check(r, &o.parts[p.elem])
		case partStruct:
			o.checkField(r, p)
		default:
			return false
		}
	}
	return p.code == partMap || p.code == partStruct
}

func (o *Outline) checkField(r *reader, p *part) {
	name := r.next()
	switch f := p.field(hashName(name.data)); {
	case name.form != formString:
		r.fail(errors.New("a map does not fit into a struct"))
	case f == nil:
		r.fail(fieldError{fmt.Errorf("there is no field %.255q", name.data)})
	default:
		o.check(r, &o.parts[f.part])
		if r.err != nil && !errors.As(r.err, new(fieldError)) {
			r.err = fieldError{fmt.Errorf("in the field %.255q, %w", name.data, r.err)}
		}
	}
}

// LacksField reports whether the named type has a field, at any depth, in the other schema but not in o.
func (o *Outline) LacksField(name []byte, other *Outline) bool {
	return !o.matches(name, other, false, func(_, _ *part) bool { return true })
}

// Holds reports whether the named type, as o defines it, can represent every value that the other schema allows for it.
// For example, o may add fields or widen integers.
func (o *Outline) Holds(name []byte, other *Outline) bool {
	return o.matches(name, other, false, func(a, b *part) bool {
		switch ours, theirs := a.code, b.code; {
		case ours == partAny || theirs == partAny:
			return true
		case ours-partInt8 < 4 && theirs-partUint8 < 4:
			return ours-partInt8 > theirs-partUint8
		case ours-partInt8 < 4 && theirs-partInt8 < 4, ours-partUint8 < 4 && theirs-partUint8 < 4,
			ours == partFloat64 && theirs == partFloat32:
			return ours >= theirs
		}
		return a.code == b.code && a.length == b.length
	})
}

// Retypes reports whether the named type, or a field that it has in both schemas, has unrelated types in them, such as an
// integer and a string. Neither program can then decode the other's values.
func (o *Outline) Retypes(name []byte, other *Outline) bool {
	return !o.matches(name, other, true, func(a, b *part) bool {
		return a.family() == b.family() || a.family() == partAny || b.family() == partAny
	})
}

// family returns the same code for all types that can decode some of each other's values. A pointer is encoded like its
// element, and so may belong to any family.
func (p *part) family() byte {
	switch c := p.code; {
	case c == partPointer:
		return partAny
	case c >= partInt8 && c < partFloat32:
		return partInt8
	case c == partFloat64:
		return partFloat32
	case c == partOwn, c == partByteArray:
		return partBytes
	case c == partArray:
		return partSlice
	case c == partStruct:
		return partMap
	}
	return p.code
}

// matches recursively compares the named type's definitions in two schemas. It returns false if the callback rejects a
// pair of corresponding types, or if a field is missing from o and mayLack is false.
func (o *Outline) matches(name []byte, other *Outline, mayLack bool, alike func(ours, theirs *part) bool) bool {
	hash := hashName(name)
	ours, theirs := o.parts[plainParts].field(hash), other.parts[plainParts].field(hash)
	if ours == nil || theirs == nil {
		return theirs == nil || mayLack
	}
	type pair struct{ ours, theirs int }
	seen := map[pair]bool{}
	for left := []pair{{ours.part, theirs.part}}; len(left) > 0; left = left[1:] {
		at := left[0]
		if seen[at] {
			continue
		}
		seen[at] = true
		switch a, b := &o.parts[at.ours], &other.parts[at.theirs]; {
		case !alike(a, b):
			return false
		case a.code == partPointer && b.code != partPointer:
			left = append(left, pair{a.elem, at.theirs})
		case b.code == partPointer && a.code != partPointer:
			left = append(left, pair{at.ours, b.elem})
		case a.code == partStruct && b.code == partStruct:
			for _, f := range b.fields {
				if same := a.field(f.name); same != nil {
					left = append(left, pair{same.part, f.part})
				} else if !mayLack {
					return false
				}
			}
		default:
			// Queue the key and element types for comparison. Where there are none, the fields are 0 (partAny), which
			// always matches.
			left = append(left, pair{a.key, b.key}, pair{a.elem, b.elem})
		}
	}
	return true
}
