package typed

import (
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/typed/internal/pack"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// This file lets the attempts of one request differ in the argument's fields that have the tag `codec:",random"`.
//
// The sender hashes the request without those fields, and puts the hash into the entry. Members store that hash with
// the idempotency key, and never consult their own tags for it. So all members and all replays decide alike, even if a
// release of the application adds or removes a tag.

// hasRandomField reports whether a value of type t can contain a field with the tag "random". It skips the types in seen.
func hasRandomField(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hasRandomField(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if pack.TagOf(f).Random || hasRandomField(f.Type, seen) {
				return true
			}
		}
	}
	return false
}

// clearRandomFields sets all fields with the tag "random" in v to zero. v must be addressable.
func clearRandomFields(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			clearRandomFields(v.Elem())
		}
	case reflect.Slice, reflect.Array:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		for i := range v.Len() {
			clearRandomFields(v.Index(i))
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			cleared := reflect.New(value.Type()).Elem()
			cleared.Set(value)
			clearRandomFields(cleared)
			v.SetMapIndex(key, cleared)
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() && pack.TagOf(f).Random {
				value.SetZero()
			} else if f.IsExported() || (f.Anonymous && f.Type.Kind() == reflect.Struct) {
				clearRandomFields(value)
			}
		}
	}
}

// withoutRandomFields encodes an encoded argument again, with its random fields set to zero.
func (m *method) withoutRandomFields(arg []byte) (cleared []byte, err error) {
	// The user's marshaling methods may panic for a zero field. Members also call this function while they apply an
	// entry, and must not stop for that.
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the codec panics: %v", p)
		}
	}()
	v := m.args.Zero()
	if err := m.args.Decode(arg, v); err != nil {
		return nil, err
	}
	clearRandomFields(reflect.ValueOf(v))
	return m.args.Append(nil, v)
}

// requestHash returns the fingerprint that the command would have if the random fields of its encoded argument were zero.
func (m *method) requestHash(arg []byte) (wire.Hash, error) {
	cleared, err := m.withoutRandomFields(arg)
	request := wire.Envelope{Name: []byte(m.name), Arg: cleared}
	return request.Fingerprint(), err
}

// addRequestHash adds the [method.requestHash] to a command that has an idempotency key.
func (m *method) addRequestHash(c *wire.Envelope) (err error) {
	if c.Request, err = m.requestHash(c.Arg); err != nil {
		return fmt.Errorf("%w: with its random fields set to zero: %w", callerr.ErrArgument, err)
	}
	c.HasRequest = true
	return nil
}

// recallRandom returns the stored reply if the request was applied in the other of its two forms, with or without its
// hash. Otherwise it returns nil. The idempotency key must be known.
func (m *method) recallRandom(key storedKey, arg []byte) []byte {
	if !m.hasRandom {
		return nil
	}
	whole := wire.Envelope{Name: []byte(m.name), Arg: arg}
	if reply := key.recall(whole.Fingerprint()); reply[0] != wire.ReplyReused {
		return reply
	}
	if request, err := m.requestHash(arg); err == nil {
		if reply := key.recall(request); reply[0] != wire.ReplyReused {
			return reply
		}
	}
	return nil
}
