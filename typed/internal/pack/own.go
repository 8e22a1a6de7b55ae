package pack

import (
	"bytes"
	"encoding"
	"fmt"
	"math"
	"reflect"
	"slices"
	"time"
)

// ownType describes the behavior of a type that has its own MarshalBinary and UnmarshalBinary methods.
type ownType struct {
	goType reflect.Type
	// zero is the encoding of the zero value. It is nil if marshaling the zero value fails.
	zero []byte
	// zeroReturns is true if the type's zero value survives a marshaling round trip. A field that encodes like the zero
	// value can then be omitted.
	zeroReturns bool
	// zeroFails is true if UnmarshalBinary rejects the encoding of the zero value, as it does for a null uuid.NullUUID.
	zeroFails bool
	// zeroDiffers is true if marshaling and unmarshaling the type's zero value yields a value that behaves differently.
	// For example, UnmarshalBinary may allocate a map, which a command handler then expects to be non-nil.
	zeroDiffers bool
	// wrapsTime is true if the type only wraps a time.Time, and has the same encoding.
	wrapsTime bool
	// hides is true if a codec would lose data, such as unexported fields, by ignoring the type's marshaling methods.
	hides bool
	// pins is true if a value can be snapshotted now and encoded later, as a typed.Log can; see [Pinner].
	pins bool
}

// Pinner is a value that can take a cheap snapshot of itself, and encode that snapshot later. Its encoding must always
// be decodable. The event list inside a typed.Log implements it.
type Pinner interface {
	// Pin takes a snapshot of the value. The returned function encodes that snapshot in the format of MarshalBinary,
	// even if the value has changed since. The returned number is a lower bound of the encoded length.
	Pin() (least uint64, encode func() []byte)
}

// holdsPinner reports whether t is a typed.Log.
func holdsPinner(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() == 1 &&
		reflect.PointerTo(t.Field(0).Type).Implements(reflect.TypeFor[Pinner]())
}

// foreignMethods lists the marshaling methods that a user's custom codec may call to encode a value.
var foreignMethods = []string{"MarshalJSON", "MarshalText", "GobEncode", "ProtoReflect"}

// marshals reports whether t has its own marshaling methods.
func (c *compiler) marshals(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return (p.Implements(reflect.TypeFor[encoding.BinaryMarshaler]()) &&
		p.Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]())) ||
		(c.Foreign && slices.ContainsFunc(foreignMethods, func(m string) bool { return hasMethod(t, m) }))
}

func (c *compiler) compileBinary(t reflect.Type, at place) (p *Type, err error) {
	p = (&Type{form: formBinary})
	if c.shallow {
		return p, nil
	}
	if t.Kind() == reflect.Struct && t.NumField() > 1 {
		for f := range t.Fields() {
			if f.Anonymous && (c.marshals(f.Type) || (f.Type.Kind() == reflect.Pointer &&
				c.marshals(f.Type.Elem()))) {
				return nil, at.refuse("embeds %v, whose methods would encode nothing but that field: give "+
					"the field a name", f.Type)
			}
		}
	}
	c.callsUserCode = c.callsUserCode || c.Foreign || !holdsPinner(t)
	if !c.Foreign {
		p.own, err = probe(t), c.checkInherited(p, t, at, "MarshalBinary", "UnmarshalBinary")
	} else {
		// A marshaling method promoted from an embedded field won't save t's other fields. That deserves only a warning
		// here, because the user's codec may never call the method.
		methods := append(slices.Clone(foreignMethods), "MarshalBinary")
		first := slices.IndexFunc(methods, func(m string) bool { return hasMethod(t, m) })
		err = c.checkInherited(p, t, at, methods[first], "")
		p.own.hides = c.hides(t)
	}
	k := t.Kind()
	c.wrapsTimes = c.wrapsTimes || p.own.wrapsTime
	p.inert = !p.own.hides && !p.own.wrapsTime && p.lost == nil && k != reflect.Map &&
		k != reflect.Slice
	return p, err
}

// probe calls the marshaling methods of t on sample values, to learn how they behave.
func probe(t reflect.Type) (own ownType) {
	own.goType = t
	v := reflect.New(t).Elem()
	if b, err := marshal(v); err == nil {
		own.zero = append([]byte{}, b...)
		own.zeroFails = unmarshal(v, own.zero) != nil
		own.zeroReturns = !own.zeroFails && v.IsZero()
		own.zeroDiffers = !own.zeroFails && !own.zeroReturns && (hasMap(v) || !printsAsZero(v))
	}
	own.pins = holdsPinner(t)
	if isOnlyTime(t) {
		sample := time.Unix(1e9, 1).In(time.FixedZone("", 3600))
		*timeIn(v) = sample
		want, _ := sample.MarshalBinary()
		got, _ := marshal(v)
		own.wrapsTime = bytes.Equal(got, want)
	}
	return own
}

// printsAsZero reports whether v has a String method that returns the same text as for the zero value of its type. This
// is a heuristic for values that are equivalent to the zero value, but have a different internal representation.
func printsAsZero(v reflect.Value) (same bool) {
	defer func() { _ = recover() }()
	zero, ok := reflect.New(v.Type()).Interface().(fmt.Stringer)
	return ok && zero.String() == v.Addr().Interface().(fmt.Stringer).String()
}

// hasMap reports whether v or one of its fields is a map that is not nil.
func hasMap(v reflect.Value) bool {
	for i := 0; v.Kind() == reflect.Struct && i < v.NumField(); i++ {
		if hasMap(v.Field(i)) {
			return true
		}
	}
	return v.Kind() == reflect.Map && !v.IsNil()
}

// isOnlyTime reports whether t consists of a time.Time and nothing else.
func isOnlyTime(t reflect.Type) bool {
	if t.Kind() != reflect.Struct || t.Size() != timeType.Size() {
		return false
	}
	return t.ConvertibleTo(timeType) || isOnlyTime(t.Field(0).Type)
}

// timeIn returns a pointer to the time in v, whose type must satisfy isOnlyTime.
func timeIn(v reflect.Value) *time.Time {
	return reflect.NewAt(timeType, v.Addr().UnsafePointer()).Interface().(*time.Time)
}

func marshal(v reflect.Value) (b []byte, err error) {
	defer catch(&err)
	return v.Addr().Interface().(encoding.BinaryMarshaler).MarshalBinary()
}

func unmarshal(v reflect.Value, data []byte) (err error) {
	defer catch(&err)
	return v.Addr().Interface().(encoding.BinaryUnmarshaler).UnmarshalBinary(bytes.Clone(data))
}

// catch, when deferred, turns a panic into an error. This package calls users' marshaling methods on zero values, which
// many types don't expect.
func catch(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v", p)
	}
}

// Zeros selects whether to omit zero-valued fields that have a MarshalBinary method, if their zero value does not
// survive a round trip. An omitted field decodes as the Go zero value, but a written one may not: UnmarshalBinary may
// allocate a pointer, for example.
type Zeros uint8

const (
	// KeepZero writes a zero-valued field if MarshalBinary and UnmarshalBinary would change its value.
	//
	// To hash a state, use KeepZero or OmitBlank. Only they give the same bytes before and after a snapshot is
	// restored.
	KeepZero Zeros = iota
	// OmitZero omits a field that has a MarshalBinary method if the field equals its type's zero value.
	OmitZero
	// OmitBlank omits a field whose MarshalBinary output equals that of the zero value.
	OmitBlank
)

// field writes the value of a struct field, and reports whether the caller should omit the field.
func (w *writer) field(t *Type, v reflect.Value) (omit bool) {
	own := t
	for goType := v.Type(); own.form == formList && goType.Kind() == reflect.Array; {
		own, goType = own.elem, goType.Elem()
	}
	if own.form != formBinary || !v.IsZero() {
		return w.value(t, v)
	}
	// In a command's argument or result, keep a zero field whose UnmarshalBinary has an effect, such as allocating a
	// map. Applications may rely on that effect.
	keep := w.ownZeros == KeepZero || (w.ownZeros == OmitZero && !w.lasting && own.own.zeroDiffers)
	return !keep || own.own.zero == nil || w.value(t, v)
}

// marshaled encodes v with its MarshalBinary method, and reports whether v may be omitted as zero.
func (w *writer) marshaled(own *ownType, v reflect.Value) (zero bool) {
	if own.pins && w.draft != nil && w.pinned(v) {
		return false
	}
	b, err := marshal(v)
	if err != nil {
		w.fail(fmt.Errorf("MarshalBinary of %v: %w", v.Type(), err))
	}
	w.bytes(b)
	return (own.zeroReturns || w.ownZeros == OmitBlank) && own.isZero(b)
}

// pinned snapshots the typed.Log in v, to encode it later. It returns false if the encoding might be under 64 KiB. The
// MessagePack type code must be written now, and below that size it depends on the length.
func (w *writer) pinned(v reflect.Value) bool {
	content := reflect.NewAt(v.Type().Field(0).Type, v.Addr().UnsafePointer())
	least, encode := content.Interface().(Pinner).Pin()
	if least <= math.MaxUint16 {
		return false
	}
	w.b = append(w.b, codeBytes8+2)
	w.later(func(w *writer) {
		var head writer
		b := encode()
		head.sized(codeBytes8, uint64(len(b)))
		w.fail(head.err)
		if w.err == nil {
			w.b = append(append(w.b, head.b[1:]...), b...)
		}
	})
	return true
}

func (o *ownType) isZero(data []byte) bool { return o.zero != nil && bytes.Equal(data, o.zero) }

// marshaled decodes data into v with v's UnmarshalBinary method.
func (r *reader) marshaled(own *ownType, v reflect.Value, data []byte) {
	if own.zeroFails && own.isZero(data) {
		return
	}
	if err := unmarshal(v, data); err != nil {
		r.fail(fmt.Errorf("UnmarshalBinary of %v: %w", v.Type(), err))
	} else if own.wrapsTime {
		fixZone(timeIn(v))
	}
}

// noOffset is the zone for a decoded time that has offset 0, but was not in time.UTC, such as a local time on a machine
// set to UTC. Using time.UTC instead would change the bytes when the time is marshaled again.
var noOffset = time.FixedZone("UTC", 0)

// fixZone replaces the zone of t with a fixed offset, so that t is the same on every machine. UnmarshalBinary of
// time.Time uses the machine's local zone if that has the same offset.
func fixZone(t *time.Time) {
	switch _, offset := t.Zone(); {
	case t.Location() == time.UTC:
	case offset == 0:
		*t = t.In(noOffset)
	default:
		*t = t.In(time.FixedZone("", offset))
	}
}
