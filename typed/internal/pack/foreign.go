package pack

import (
	"bytes"
	"encoding"
	"errors"
	"math"
	"reflect"
	"unicode/utf8"
)

// This file detects a custom codec that loses data. For example, encoding/json ignores MarshalBinary, and replaces the
// bytes of a string that are not UTF-8.
//
// Most values come to no harm by that, so real values must be tested. Each value is copied through the codec, and then
// compared with the original.

// hides reports whether t has a field, such as an unexported one, that only its marshaling methods can store.
func (c *compiler) hides(t reflect.Type) bool {
	for i := 0; t.Kind() == reflect.Struct && i < t.NumField(); i++ {
		if f := t.Field(i); !c.skips(f) && !isData(f) {
			return true
		}
	}
	return false
}

// SetCodec registers the user's custom codec for t. [Type.Inspect] encodes and decodes values with it, to check that
// they don't change.
func (t *Type) SetCodec(encode func(any) ([]byte, error), decode func([]byte, any) error) {
	t.copy = func(to, from any) (err error) {
		defer catch(&err)
		b, err := encode(from)
		if err != nil {
			return err
		}
		return decode(b, to)
	}
}

// CheckCodec returns an error if the user's custom codec would lose a part of *v when encoding and decoding it.
func (t *Type) CheckCodec(v any) error {
	if t.copy == nil || !t.callsUserCode {
		return nil
	}
	if in := t.Inspect(v, math.MaxInt); in != nil && in.dropped != "" {
		return errors.New(in.dropped)
	}
	return nil
}

// tryCodec records a problem if a round trip through the user's codec changes v, which can happen if the codec ignores
// v's marshaling methods.
func (in *Inspection) tryCodec(at *spot, v reflect.Value) {
	if !at.typ.own.hides || at.keysTried >= maxKeysTried || v.IsZero() {
		return
	}
	from := v.Addr()
	to, ok := at.roundTrip(from)
	if !ok || reflect.DeepEqual(from.Interface(), to.Interface()) {
		return
	}
	method, was, err := ownBytes(from)
	if _, is, _ := ownBytes(to); err == nil && !bytes.Equal(was, is) {
		text := " is lost or changed by the codec, which may not call its " + method + ": give it, " +
			"or a wrapper, the methods that the codec calls, such as MarshalText and UnmarshalText"
		in.lose(at, text)
		in.dropped = at.path + text
	}
}

// tryString records a problem if the user's codec changes a string that is not UTF-8. Only the strings of a state are
// tried. Those of an argument are changed before they enter the log, so all members agree on them.
func (in *Inspection) tryString(at *spot, v reflect.Value) {
	if utf8.ValidString(v.String()) || at.keysTried >= maxKeysTried {
		return
	}
	if to, ok := at.roundTrip(v.Addr()); ok && to.Elem().String() != v.String() {
		in.lose(at, " has a string that is not UTF-8, which the codec changes: cut strings only between letters, "+
			"and store other bytes as a []byte or in hexadecimal")
	}
}

// roundTrip copies *from through the user's codec, and returns a pointer to the copy. It returns false after an error,
// which proves no loss, because the codec may support only the top-level type.
func (s *spot) roundTrip(from reflect.Value) (to reflect.Value, ok bool) {
	s.keysTried++
	root := s
	for root.outer != nil {
		root = root.outer
	}
	to = reflect.New(from.Type().Elem())
	return to, root.typ.copy != nil && root.typ.copy(to.Interface(), from.Interface()) == nil
}

// ownBytes marshals a value with its own method, so that two values can be compared. It returns the method's name and
// output. It prefers MarshalJSON and MarshalText, whose output has fewer irrelevant details, such as the name of a time
// zone.
func ownBytes(pointer reflect.Value) (method string, b []byte, err error) {
	defer catch(&err)
	var write func() ([]byte, error)
	switch v := pointer.Interface().(type) {
	case interface{ MarshalJSON() ([]byte, error) }:
		method, write = "MarshalJSON", v.MarshalJSON
	case encoding.TextMarshaler:
		method, write = "MarshalText", v.MarshalText
	case encoding.BinaryMarshaler:
		method, write = "MarshalBinary", v.MarshalBinary
	case interface{ GobEncode() ([]byte, error) }:
		method, write = "GobEncode", v.GobEncode
	default:
		return "", nil, errors.ErrUnsupported
	}
	b, err = write()
	return method, b, err
}
