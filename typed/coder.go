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

// coder encodes the values of one type.
type coder[T any] struct {
	own    *ownCodec // nil: packed
	packed *pack.Type
}

// newCoder returns why values of T would not survive, if so. See [pack.Rules] for lasting.
func newCoder[T any](own *ownCodec, lasting bool) (coder[T], error) {
	packed, err := compileType(reflect.TypeFor[T](), own, lasting)
	return coder[T]{own, packed}, err
}

func compileType(t reflect.Type, own *ownCodec, lasting bool) (*pack.Type, error) {
	packed, err := pack.Compile(t, pack.Rules{Lasting: lasting, Foreign: own != nil, Tables: lasting})
	if err == nil && own != nil {
		packed.SetCodec(own.marshal, own.unmarshal)
	}
	return packed, err
}

func (c coder[T]) append(b []byte, v *T) ([]byte, error) {
	if c.own == nil {
		return c.packed.Append(b, v)
	}
	encoded, err := c.own.marshal(v)
	return append(b, encoded...), err
}

// appendWhole is append for an argument or a result. It fails if the codec would lose a part.
func (c coder[T]) appendWhole(b []byte, v *T) ([]byte, error) {
	b, err := c.append(b, v)
	if err == nil {
		err = c.packed.CheckCodec(v)
	}
	return b, err
}

// checkForeign returns why what the user's codec has encoded can't be decoded here, or else, if
// there is an outline, as the type of that name in it.
func (c coder[T]) checkForeign(o *pack.Outline, name, b []byte) (err error) {
	defer func() { // the member's own goroutine calls this
		if p := recover(); p != nil {
			err = fmt.Errorf("the codec panics: %v", p)
		}
	}()
	v := new(T)
	if err = c.decode(b, v); err != nil || o == nil {
		return err
	}
	return o.CheckForeign(name, c.packed, v)
}

// decode fails for anything in b that T has no place for.
func (c coder[T]) decode(b []byte, v *T) error {
	if c.own == nil {
		return c.packed.Decode(b, v)
	}
	return c.own.unmarshal(bytes.Clone(b), v) // it may keep them, and they belong to the log
}

// check returns why an encoded value can't be decoded.
func (c coder[T]) check(b []byte) error {
	switch {
	case c.own != nil:
		return c.decode(b, new(T))
	case c.packed.ReadsBack():
		return nil
	}
	return c.packed.Check(b, new(T))
}

// decodeResult drops what a later release has added: no state depends on a result.
func (c coder[T]) decodeResult(b []byte, v *T) error {
	if c.own == nil {
		return c.packed.DecodeKnown(b, v)
	}
	return c.decode(b, v)
}

// decodeAny returns the value, or else the bytes.
func (c coder[T]) decodeAny(b []byte) any {
	var v T
	if c.decode(b, &v) != nil {
		return b
	}
	return v
}
