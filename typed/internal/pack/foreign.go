package pack

import (
	"bytes"
	"encoding"
	"errors"
	"math"
	"reflect"
)

// This file detects data that a user's custom codec loses by ignoring a type's marshaling methods, as encoding/json
// ignores MarshalBinary. Examining the type is not enough, because the exported fields often hold all the data anyway.
// So actual values are encoded and decoded with the codec. Data was lost if the type's marshaling method then returns
// different bytes for the copy than for the original.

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

// tryCodec encodes and decodes v with the user's custom codec, and records a problem if the value changes. v's type has
// its own marshaling methods, which the codec may ignore. Errors from the codec are not reported, because v may be a
// nested value, and the codec may support only the top-level type.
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
