package typed

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/pack"
)

// ownCodec is what [Codec] was given.
type ownCodec struct {
	marshal   func(any) ([]byte, error)
	unmarshal func([]byte, any) error
}

// coder encodes the values of one type, which its methods take by pointer.
//
// Neither it nor [method] is generic. Generic code is compiled again for each argument and result type in each package
// that has an application, so [CommandOf] and [QueryOf] only pass their values on.
type coder struct {
	goType reflect.Type
	own    *ownCodec // nil: packed
	packed *pack.Type
}

// newCoder returns the coder for arguments or results of a type, or why those would not survive.
func newCoder(t reflect.Type, own *ownCodec) (coder, error) {
	packed, err := compileType(t, own, false)
	return coder{t, own, packed}, err
}

// zero returns a pointer to a new zero value.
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

// appendWhole is append for an argument or a result. It fails if the codec would lose a part.
func (c coder) appendWhole(b []byte, v any) ([]byte, error) {
	b, err := c.append(b, v)
	if err == nil {
		err = c.packed.CheckCodec(v)
	}
	return b, err
}

// checkForeign returns why what the user's codec has encoded can't be decoded here, or else, if
// there is an outline, as the type of that name in it.
func (c coder) checkForeign(o *pack.Outline, name, b []byte) (err error) {
	defer func() { // the member's own goroutine calls this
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

// decode fails for anything in b that the type has no place for.
func (c coder) decode(b []byte, v any) error {
	if c.own == nil {
		return c.packed.Decode(b, v)
	}
	return c.own.unmarshal(bytes.Clone(b), v) // it may keep them, and they belong to the log
}

// check returns why an encoded value can't be decoded.
func (c coder) check(b []byte) error {
	switch {
	case c.own != nil:
		return c.decode(b, c.zero())
	case c.packed.ReadsBack():
		return nil
	}
	return c.packed.Check(b, c.zero())
}

// decodeResult drops what a later release has added: no state depends on a result.
func (c coder) decodeResult(b []byte, v any) error {
	if c.own == nil {
		return c.packed.DecodeKnown(b, v)
	}
	return c.decode(b, v)
}

// decodeAny returns the value, or else the bytes.
func (c coder) decodeAny(b []byte) any {
	v := reflect.New(c.goType)
	if c.decode(b, v.Interface()) != nil {
		return b
	}
	return v.Elem().Interface()
}
