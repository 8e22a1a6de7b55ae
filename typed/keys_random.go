package typed

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file lets the attempts of one request differ in the argument's fields that have the tag `codec:",random"`.
//
// The sender hashes the request without those fields, and puts the hash into the entry. Members store that hash with
// the idempotency key, and never consult their own tags for it. So all members and all replays decide alike, even if a
// release of the application adds or removes a tag.

// errNoRequestHash is why the leader rejects a request's hash, if a member has announced a level that is too low. As for
// [Atomic], members that have announced nothing don't count, so that random fields work in a new group from the start.
var errNoRequestHash = errors.New("it does not understand random fields")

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
	v := m.args.zero()
	if err := m.args.decode(arg, v); err != nil {
		return nil, err
	}
	clearRandomFields(reflect.ValueOf(v))
	return m.args.append(nil, v)
}

// requestHash returns the fingerprint that the command would have if the random fields of its encoded argument were zero.
func (m *method) requestHash(arg []byte) (hash, error) {
	cleared, err := m.withoutRandomFields(arg)
	request := envelope{name: []byte(m.name), arg: cleared}
	return request.fingerprint(), err
}

// withRequestHash adds the [method.requestHash] to cmd, which this package has just encoded with an idempotency key.
func (m *method) withRequestHash(cmd []byte) ([]byte, error) {
	e, err := decodeEnvelope(cmd)
	if err == nil {
		e.request, err = m.requestHash(e.arg)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: with its random fields set to zero: %w", bridge.ErrArgument, err)
	}
	e.hasRequest = true
	return e.append(make([]byte, 0, len(cmd)+len(e.request))), nil
}

// withoutRequestHash returns the command to send instead of cmd, if err says that a member (ErrVersion) or the leader
// (ErrFormat) may be too old for the request's hash. Otherwise it returns nil. The random fields then count like any
// others, so a retry may fail with [ErrKeyReused], but is never applied twice.
func withoutRequestHash(cmd []byte, err error) []byte {
	tooOld := errors.Is(err, raft.ErrVersion) || errors.Is(err, raft.ErrFormat)
	if !tooOld || raft.OutcomeOf(err) != raft.NotAppended {
		return nil
	}
	e, err := decodeEnvelope(cmd)
	if err != nil || !e.hasRequest {
		return nil
	}
	e.hasRequest = false
	return e.append(make([]byte, 0, len(cmd)))
}

// recallRandom returns the stored reply if the request was applied in the other of its two forms, with or without its
// hash. Otherwise it returns nil. The idempotency key must be known.
func (m *method) recallRandom(t *keyStore, key hash, arg []byte) []byte {
	if !m.hasRandom {
		return nil
	}
	whole := envelope{name: []byte(m.name), arg: arg}
	if reply := t.recall(key, whole.fingerprint()); reply[0] != replyReused {
		return reply
	}
	if request, err := m.requestHash(arg); err == nil {
		if reply := t.recall(key, request); reply[0] != replyReused {
			return reply
		}
	}
	return nil
}
