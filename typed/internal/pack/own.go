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

// ownType is what is known about a type that marshals itself.
type ownType struct {
	zero        []byte // what its zero value marshals to; nil: that fails
	zeroReturns bool   // that unmarshals to the zero value, so any value with these bytes is zero
	zeroFails   bool   // UnmarshalBinary refuses that, as for a null uuid.NullUUID
	zeroDiffers bool   // UnmarshalBinary makes something else of that, which commands may rely on
	wrapsTime   bool   // it is a time.Time by another name, and is encoded as one
	hides       bool   // another codec needs its methods to reach all of it
	pins        bool   // its one field is a Pinner
}

// Pinner is the content of a typed.Log, which can be marshaled later, and can always be read back.
type Pinner interface {
	// Pin returns what MarshalBinary would return now as a function, and a lower bound of its length.
	Pin() (least uint64, encode func() []byte)
}

// holdsPinner reports whether t is a typed.Log.
func holdsPinner(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.NumField() == 1 &&
		reflect.PointerTo(t.Field(0).Type).Implements(reflect.TypeFor[Pinner]())
}

// foreignMethods are those with which another codec may write a value.
var foreignMethods = []string{"MarshalJSON", "MarshalText", "GobEncode", "ProtoReflect"}

// marshals reports whether t encodes itself.
func (c *compiler) marshals(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[encoding.BinaryMarshaler]()) &&
		p.Implements(reflect.TypeFor[encoding.BinaryUnmarshaler]()) ||
		c.Foreign && slices.ContainsFunc(foreignMethods, func(m string) bool { return hasMethod(t, m) })
}

func (c *compiler) compileBinary(t reflect.Type, at place) (p *Type, err error) {
	if p = (&Type{form: formBinary}); c.shallow {
		return p, nil
	}
	if t.Kind() == reflect.Struct && t.NumField() > 1 {
		for f := range t.Fields() {
			if f.Anonymous && (c.marshals(f.Type) || f.Type.Kind() == reflect.Pointer &&
				c.marshals(f.Type.Elem())) {
				return nil, at.refuse("embeds %v, whose methods would encode nothing but that field: give "+
					"the field a name", f.Type)
			}
		}
	}
	if c.trusts = c.trusts || c.Foreign || !holdsPinner(t); !c.Foreign {
		p.own, err = probe(t), c.checkInherited(p, t, at, "MarshalBinary", "UnmarshalBinary")
	} else { // which method the codec calls is not known, so nothing is refused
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

// probe tries the methods of a type.
func probe(t reflect.Type) (own ownType) {
	v := reflect.New(t).Elem()
	if b, err := marshal(v); err == nil {
		own.zero = append([]byte{}, b...)
		own.zeroFails = unmarshal(v, own.zero) != nil
		own.zeroReturns = !own.zeroFails && v.IsZero()
		own.zeroDiffers = !own.zeroFails && !own.zeroReturns && (hasMap(v) || !printsAsZero(v))
	}
	if own.pins = holdsPinner(t); isOnlyTime(t) {
		sample := time.Unix(1e9, 1).In(time.FixedZone("", 3600))
		*timeIn(v) = sample
		want, _ := sample.MarshalBinary()
		got, _ := marshal(v)
		own.wrapsTime = bytes.Equal(got, want)
	}
	return own
}

// printsAsZero reports whether v and the zero value have the same String. A type that is made to be
// used while it is zero, such as a decimal, shows that in this way.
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

// isOnlyTime reports whether t has the memory of a time.Time, and no other.
func isOnlyTime(t reflect.Type) bool {
	if t.Kind() != reflect.Struct || t.Size() != timeType.Size() {
		return false
	}
	return t.ConvertibleTo(timeType) || isOnlyTime(t.Field(0).Type)
}

// timeIn returns the time in a value for whose type isOnlyTime holds.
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

// catch turns a panic into an error, because a zero value is often not meant to be used.
func catch(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("panic: %v", p)
	}
}

// Zeros says when a field that marshals itself is left out, although its UnmarshalBinary would not
// bring back the zero value. That is so for a decimal, which comes back with a pointer to 0.
type Zeros uint8

const (
	// KeepZero never leaves it out, as 8c3307c8 did. Like OmitBlank, it gives the same bytes before
	// and after a value was decoded, which digests need.
	KeepZero Zeros = iota
	// OmitZero leaves it out if it is zero in Go.
	OmitZero
	// OmitBlank leaves it out if it marshals like the zero value.
	OmitBlank
)

// field writes the value of a field, and reports whether that is to be left out.
func (w *writer) field(t *Type, v reflect.Value) (omit bool) {
	own := t
	for goType := v.Type(); own.form == formList && goType.Kind() == reflect.Array; {
		own, goType = own.elem, goType.Elem()
	}
	if own.form != formBinary || !v.IsZero() {
		return w.value(t, v)
	}
	// The receiver of an argument or a result has always got the map or the pointer, and may use it.
	keep := w.ownZeros == KeepZero || w.ownZeros == OmitZero && !w.lasting && own.own.zeroDiffers
	return !keep || own.own.zero == nil || w.value(t, v)
}

// marshaled writes a value that marshals itself, and reports whether it counts as zero.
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

// pinned leaves a hole for a value that holds a [Pinner], if that is so long that its first byte is
// known.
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
		if w.fail(head.err); w.err == nil {
			w.b = append(append(w.b, head.b[1:]...), b...)
		}
	})
	return true
}

func (o *ownType) isZero(data []byte) bool { return o.zero != nil && bytes.Equal(data, o.zero) }

// marshaled reads a value that marshals itself.
func (r *reader) marshaled(own *ownType, v reflect.Value, data []byte) {
	if own.zeroFails && own.isZero(data) && !r.literal {
		return
	}
	if err := unmarshal(v, data); err != nil {
		r.fail(fmt.Errorf("UnmarshalBinary of %v: %w", v.Type(), err))
	} else if own.wrapsTime {
		fixZone(timeIn(v))
	}
}

// noOffset is how a local time of a machine in UTC comes back. It is not time.UTC, which is
// marshaled differently.
var noOffset = time.FixedZone("UTC", 0)

// fixZone leaves a time only its offset. UnmarshalBinary of a time.Time has given it the zone of
// the machine, if that has the same offset.
func fixZone(t *time.Time) {
	switch _, offset := t.Zone(); {
	case t.Location() == time.UTC:
	case offset == 0:
		*t = t.In(noOffset)
	default:
		*t = t.In(time.FixedZone("", offset))
	}
}
