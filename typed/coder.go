package typed

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// ownCodec holds the functions that were passed to [Codec].
type ownCodec struct {
	marshal   func(any) ([]byte, error)
	unmarshal func([]byte, any) error
}

// coder encodes and decodes the values of one type. Its methods take pointers to the values.
//
// coder and [method] are not generic, to save compile time. Generic code would be compiled again for each argument and
// result type, in each application package.
type coder struct {
	goType reflect.Type
	own    *ownCodec // nil for the default codec
	packed *pack.Type
}

// newCoder returns the coder for arguments or results of type t, or an error if they would not survive encoding.
func newCoder(t reflect.Type, own *ownCodec) (coder, error) {
	packed, err := compileType(t, own, false)
	return coder{t, own, packed}, err
}

func (c coder) zero() any { return reflect.New(c.goType).Interface() }

func compileType(t reflect.Type, own *ownCodec, lasting bool) (*pack.Type, error) {
	packed, err := pack.Compile(t, pack.Rules{Lasting: lasting, Foreign: own != nil, Tables: lasting})
	if err == nil && own != nil {
		packed.SetCodec(own.marshal, own.unmarshal)
	}
	return packed, err
}

func (c coder) append(b []byte, v any) ([]byte, error) {
	if c.own == nil {
		return c.packed.Append(b, v)
	}
	encoded, err := c.own.marshal(v)
	return append(b, encoded...), err
}

// appendWhole appends the encoding of an argument or a result to b. It fails if the codec would lose a part of the
// value.
func (c coder) appendWhole(b []byte, v any) ([]byte, error) {
	b, err := c.append(b, v)
	if err == nil {
		err = c.packed.CheckCodec(v)
	}
	return b, err
}

// checkForeign returns an error if the user's codec can't decode b, the named command's argument. If o is not nil, it
// describes another member's types, and b must fit those too.
func (c coder) checkForeign(o *pack.Outline, name, b []byte) (err error) {
	// Turn a panic in the user's codec into an error. It would otherwise crash the member.
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the codec panics: %v", p)
		}
	}()
	v := c.zero()
	if err = c.decode(b, v); err != nil || o == nil {
		return err
	}
	return o.CheckForeign(name, c.packed, v)
}

// decode decodes b into v. It fails if b has a field that the type lacks.
func (c coder) decode(b []byte, v any) error {
	if c.own == nil {
		return c.packed.Decode(b, v)
	}
	return c.own.unmarshal(bytes.Clone(b), v) // the codec may retain its input, and b belongs to the log
}

// check returns an error if b, which c has just encoded, can't be decoded again.
func (c coder) check(b []byte) error {
	switch {
	case c.own != nil:
		return c.decode(b, c.zero())
	case c.packed.ReadsBack():
		return nil
	}
	return c.packed.Check(b, c.zero())
}

// decodeResult is like decode, but drops fields that a later release has added. That is safe, because no state depends
// on a result.
func (c coder) decodeResult(b []byte, v any) error {
	if c.own == nil {
		return c.packed.DecodeKnown(b, v)
	}
	return c.decode(b, v)
}

// decodeAny returns the decoded value, or b itself if decoding fails.
func (c coder) decodeAny(b []byte) any {
	v := reflect.New(c.goType)
	if c.decode(b, v.Interface()) != nil {
		return b
	}
	return v.Elem().Interface()
}
