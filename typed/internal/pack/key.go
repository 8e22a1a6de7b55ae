package pack

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file encodes the keys of a typed.Map and of its indexes as strings that sort like the keys themselves. Each
// field of a key is self-delimiting, so no key is a prefix of another, and the leading fields of a key encode as a
// prefix. docs/internals/FORMAT.md has the format.

// keyType describes a type whose values can be keys.
type keyType struct {
	// parts holds the fields of a struct in the order of their declaration. For any other type it holds one part
	// without a name and an index.
	parts []field
}

const (
	signBit = 1 << 63
	// A string ends with terminator, and each of its zero bytes is written as escapedZero. So a string sorts before
	// every longer one that begins with it, whatever follows in the key.
	terminator, escapedZero = "\x00\x01", "\x00\xff"
)

// fixedWidths holds the length of the encoding for each form whose values all have the same length.
var fixedWidths = [...]int{formBool: 1, formInt: 8, formUint: 8, formTime: 12, formTable: 0}

// keyTypes caches the *keyType for each reflect.Type.
var keyTypes sync.Map

func compileKey(t reflect.Type) (*keyType, error) {
	if k, known := keyTypes.Load(t); known {
		return k.(*keyType), nil
	}
	compiled, err := Compile(t, Rules{})
	if err != nil {
		return nil, err
	}
	k := &keyType{parts: []field{{typ: compiled}}}
	if compiled.form == formStruct {
		k.parts = slices.SortedFunc(slices.Values(compiled.fields), func(a, b field) int { return slices.Compare(a.index, b.index) })
		skipped := slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool { return f.Tag.Get("codec") == "-" })
		if skipped || len(k.parts) == 0 {
			return nil, fmt.Errorf("%v can't be a key, because it has no fields, or one that is not stored", t)
		}
	}
	if slices.ContainsFunc(k.parts, func(part field) bool { return !part.typ.isOrdered() }) {
		return nil, fmt.Errorf("%v can't be a key: use a string, an integer, a boolean, a time, bytes, or a struct of those", t)
	}
	keyTypes.Store(t, k)
	return k, nil
}

func keyTypeOf(t reflect.Type) *keyType {
	k, err := compileKey(t)
	if err != nil {
		panic("typed: " + err.Error())
	}
	return k
}

// isOrdered reports whether the type can be a key by itself, or a field of one.
func (t *Type) isOrdered() bool {
	return slices.Contains([]form{formBool, formInt, formUint, formString, formBytes, formTime, formBinary}, t.form)
}

// hasOwnPart reports whether a part of the key has its own marshaling methods.
func (k *keyType) hasOwnPart() bool {
	return slices.ContainsFunc(k.parts, func(part field) bool { return part.typ.form == formBinary })
}

// KeyOrder returns the stored names of the fields by which the keys of mapType, a typed.Map, are sorted, such as
// "Device, Time". It returns "" if the keys are strings or integers, and the kind of any other key that is no struct.
func KeyOrder(mapType reflect.Type) string {
	var names []string
	for _, part := range keyTypeOf(mapType.Field(0).Type.Elem().In(0)).parts {
		if f := part.typ.form; part.name == "" && f != formString && f != formInt && f != formUint {
			return string(kinds[f])
		}
		names = append(names, part.name)
	}
	return strings.Join(names, ", ")
}

// partOf returns the value of a key's part.
func partOf(key reflect.Value, part *field) reflect.Value {
	if part.index == nil {
		return key
	}
	return key.FieldByIndex(part.index)
}

// append appends the encoding of the first n parts of key, which must be addressable.
func (k *keyType) append(b []byte, key reflect.Value, n int) []byte {
	for i := range k.parts[:n] {
		t, v := k.parts[i].typ, partOf(key, &k.parts[i])
		switch t.form {
		case formBool:
			b = appendBoolKey(b, v.Bool())
		case formInt:
			b = be.AppendUint64(b, uint64(v.Int())^signBit)
		case formUint:
			b = be.AppendUint64(b, v.Uint())
		case formTime:
			b = appendTimeKey(b, *timeIn(v))
		case formString:
			b = appendTextKey(b, v.String())
		case formBytes:
			b = appendTextKey(b, v.Bytes())
		default:
			b = appendTextKey(b, marshaledKey(&t.own, v))
		}
	}
	return b
}

// marshaledKey returns the bytes by which a value with its own marshaling methods is sorted. The zero value has none,
// because a stored struct omits a field that is zero.
func marshaledKey(own *ownType, v reflect.Value) []byte {
	if v.IsZero() {
		return nil
	}
	data, err := marshal(v)
	if err != nil {
		panic(fmt.Sprintf("typed: MarshalBinary of the key %v: %v", v.Type(), err))
	}
	if own.isZero(data) {
		return nil
	}
	return data
}

func appendBoolKey(b []byte, set bool) []byte {
	if set {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendTimeKey(b []byte, t time.Time) []byte {
	return be.AppendUint32(be.AppendUint64(b, uint64(t.Unix())^signBit), uint32(t.Nanosecond()))
}

func appendTextKey[T string | []byte](b []byte, text T) []byte {
	for i := range len(text) {
		if text[i] == 0 {
			b = append(b, escapedZero...)
		} else {
			b = append(b, text[i])
		}
	}
	return append(b, terminator...)
}

// width returns the length of the encoded part with which s begins.
func (t *Type) width(s string) int {
	if n := fixedWidths[t.form]; n > 0 {
		return n
	}
	return strings.Index(s, terminator) + len(terminator)
}

// decode stores the key that s encodes in key. The type must have no part with its own marshaling methods.
func (k *keyType) decode(key reflect.Value, s string) {
	for i := range k.parts {
		t, v := k.parts[i].typ, partOf(key, &k.parts[i])
		part := s[:t.width(s)]
		s = s[len(part):]
		switch t.form {
		case formBool:
			v.SetBool(part[0] == 1)
		case formInt:
			v.SetInt(int64(be.Uint64([]byte(part)) ^ signBit))
		case formUint:
			v.SetUint(be.Uint64([]byte(part)))
		case formTime:
			*timeIn(v) = time.Unix(int64(be.Uint64([]byte(part))^signBit), int64(be.Uint32([]byte(part[8:])))).UTC()
		case formString:
			v.SetString(unescape(part))
		default:
			copy(v.Bytes(), unescape(part))
		}
	}
}

func unescape(part string) string {
	return strings.ReplaceAll(strings.TrimSuffix(part, terminator), escapedZero, "\x00")
}

// treeKey converts the key of a typed.Map to the string under which the B-tree stores it. A key that is a string stays
// as it is, because nothing follows it.
func treeKey(key reflect.Value) string {
	var room [64]byte
	switch {
	case key.Kind() == reflect.String:
		return key.String()
	case key.CanInt():
		return string(be.AppendUint64(room[:0], uint64(key.Int())^signBit))
	case key.CanUint():
		return string(be.AppendUint64(room[:0], key.Uint()))
	}
	// Work on a copy. keyType.append may call MarshalBinary, so the compiler would allocate every caller's key on the
	// heap, including strings and integers.
	k, copied := keyTypeOf(key.Type()), reflect.New(key.Type()).Elem()
	if k.hasOwnPart() {
		must(fmt.Errorf("its key, a %v, has a method MarshalBinary", key.Type()))
	}
	copied.Set(key)
	return string(k.append(room[:0], copied, len(k.parts)))
}

// setKey converts the B-tree key s back to the key of a typed.Map, and stores it in key. It is the inverse of treeKey.
func setKey(key reflect.Value, s string) {
	switch {
	case key.Kind() == reflect.String:
		key.SetString(s)
	case key.CanInt():
		key.SetInt(int64(be.Uint64([]byte(s)) ^ signBit))
	case key.CanUint():
		key.SetUint(be.Uint64([]byte(s)))
	default:
		keyTypeOf(key.Type()).decode(key, s)
	}
}
