package wire

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Codec holds the functions that were passed to typed.Codec.
type Codec struct {
	Marshal   func(any) ([]byte, error)
	Unmarshal func([]byte, any) error
}

// Coder encodes and decodes the values of one type. Its methods take pointers to the values.
//
// Coder is not generic, to save compile time. Generic code would be compiled again for each argument and
// result type, in each application package.
type Coder struct {
	GoType reflect.Type
	own    *Codec // nil for the default codec
	Packed *pack.Type
}

// NewCoder returns the coder for arguments or results of type t, or an error if they would not survive encoding.
func NewCoder(t reflect.Type, own *Codec) (Coder, error) {
	packed, err := CompileType(t, own, false)
	return Coder{t, own, packed}, err
}

// Zero returns a pointer to a new zero value.
func (c Coder) Zero() any { return reflect.New(c.GoType).Interface() }

// CompileType checks that the values of t survive encoding. lasting is true for the type of a state.
func CompileType(t reflect.Type, own *Codec, lasting bool) (*pack.Type, error) {
	packed, err := pack.Compile(t, pack.Rules{Lasting: lasting, Foreign: own != nil, Tables: lasting})
	if err == nil && own != nil {
		packed.SetCodec(own.Marshal, own.Unmarshal)
	}
	return packed, err
}

// Append appends the encoding of v to b.
func (c Coder) Append(b []byte, v any) ([]byte, error) {
	if c.own == nil {
		return c.Packed.Append(b, v)
	}
	encoded, err := c.own.Marshal(v)
	return append(b, encoded...), err
}

// AppendWhole appends the encoding of an argument or a result to b. It fails if the codec would lose a part of the
// value.
func (c Coder) AppendWhole(b []byte, v any) ([]byte, error) {
	b, err := c.Append(b, v)
	if err == nil {
		err = c.Packed.CheckCodec(v)
	}
	return b, err
}

// CheckForeign returns an error if the user's codec can't decode b, the named command's argument. If o is not nil, it
// describes another member's types, and b must fit those too.
func (c Coder) CheckForeign(o *pack.Outline, name, b []byte) (err error) {
	// Turn a panic in the user's codec into an error. It would otherwise crash the member.
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the codec panics: %v", p)
		}
	}()
	v := c.Zero()
	if err = c.Decode(b, v); err != nil || o == nil {
		return err
	}
	return o.CheckForeign(name, c.Packed, v)
}

// Decode decodes b into v. It fails if b has a field that the type lacks.
func (c Coder) Decode(b []byte, v any) error {
	if c.own == nil {
		return c.Packed.Decode(b, v)
	}
	return c.own.Unmarshal(bytes.Clone(b), v) // the codec may retain its input, and b belongs to the log
}

// Check returns an error if b, which c has just encoded, can't be decoded again.
func (c Coder) Check(b []byte) error {
	switch {
	case c.own != nil:
		return c.Decode(b, c.Zero())
	case c.Packed.ReadsBack():
		return nil
	}
	return c.Packed.Decode(b, c.Zero())
}

// DecodeResult is like Decode, but drops fields that a later release has added. That is safe, because no state depends
// on a result.
func (c Coder) DecodeResult(b []byte, v any) error {
	if c.own == nil {
		return c.Packed.DecodeKnown(b, v)
	}
	return c.Decode(b, v)
}

// DecodeAny returns the decoded value, or b itself if decoding fails.
func (c Coder) DecodeAny(b []byte) any {
	v := reflect.New(c.GoType)
	if c.Decode(b, v.Interface()) != nil {
		return b
	}
	return v.Elem().Interface()
}
