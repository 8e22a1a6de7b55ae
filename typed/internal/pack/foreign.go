package pack

import (
	"bytes"
	"encoding"
	"errors"
	"math"
	"reflect"
)

// This file detects a custom codec that loses data by ignoring a type's marshaling methods. For example, encoding/json
// ignores MarshalBinary.
//
// That is harmless if the exported fields hold all the data, so real values must be tested. Each value is copied
// through the codec, and must then marshal to the same bytes as the original.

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
// v's marshaling methods. It ignores errors, because the codec may support only the top-level type.
func (in *Inspection) tryCodec(at *spot, v reflect.Value) {
	if !at.typ.own.hides || at.keysTried >= maxKeysTried || v.IsZero() {
		return
	}
	at.keysTried++
	root := at
	for root.outer != nil {
		root = root.outer
	}
	from, to := v.Addr(), reflect.New(v.Type())
	if root.typ.copy == nil || root.typ.copy(to.Interface(), from.Interface()) != nil ||
		reflect.DeepEqual(from.Interface(), to.Interface()) {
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
