package explore

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// key identifies the state of a member, or a message. It is derived by reflection from every field,
// exported or not, so a new field is a part of it without anybody's doing. key_fields_test.go lists
// the exceptions. Instants and durations count in grains, see clocks_test.go.
type key [sha256.Size]byte

// keyWriter derives keys.
type keyWriter struct {
	now time.Duration
	of  *machine // nil: a message

	bytes          []byte
	rounds, limits []uint64
	census         census // nil: none is taken
}

func (k *keyWriter) ofMachine(m *machine) key {
	k.of, k.now = m, m.nextStepAt()
	return k.derive(reflect.ValueOf(m))
}

func (k *keyWriter) ofMessage(msg raft.Message) key {
	k.of, k.now = nil, 2*epoch
	return k.derive(reflect.ValueOf(msg))
}

func (k *keyWriter) derive(v reflect.Value) key {
	k.bytes, k.rounds, k.limits = k.bytes[:0], k.rounds[:0], k.limits[:0]
	encoderOf(v.Type())(k, v)
	for _, limit := range k.limits {
		for _, round := range k.rounds {
			k.number(uint64(cmp.Compare(round, limit)))
		}
	}
	return sha256.Sum256(k.bytes)
}

func (k *keyWriter) number(n uint64) {
	switch {
	case n < 0x7f:
		k.bytes = append(k.bytes, byte(n))
	case isInstant(n):
		k.bytes = binary.AppendVarint(append(k.bytes, 0x7f), grainsUntil(time.Duration(n), k.now))
	default:
		k.bytes = binary.AppendUvarint(append(k.bytes, 0x80), n)
	}
}

func (k *keyWriter) flag(set bool) bool {
	k.bytes = append(k.bytes, 0)
	if set {
		k.bytes[len(k.bytes)-1] = 1
	}
	return set
}

func (k *keyWriter) text(s string) {
	k.number(uint64(len(s)))
	k.bytes = append(k.bytes, s...)
}

// encoder adds a value to a key.
type encoder func(*keyWriter, reflect.Value)

var encoders = map[reflect.Type]encoder{}

func encoderOf(t reflect.Type) encoder {
	if encoders[t] == nil {
		encoders[t] = newEncoder(t)
	}
	return encoders[t]
}

func newEncoder(t reflect.Type) encoder {
	switch zero := reflect.Zero(t); {
	case t == reflect.TypeFor[time.Duration]():
		return func(k *keyWriter, v reflect.Value) { k.number(coarse(time.Duration(v.Int()))) }
	case zero.CanInt():
		return func(k *keyWriter, v reflect.Value) { k.number(uint64(v.Int())) }
	case zero.CanUint():
		return func(k *keyWriter, v reflect.Value) { k.number(v.Uint()) }
	case zero.CanFloat():
		return func(k *keyWriter, v reflect.Value) { k.number(math.Float64bits(v.Float())) }
	case t == reflect.TypeFor[[]byte]():
		return func(k *keyWriter, v reflect.Value) {
			k.number(uint64(v.Len()))
			k.bytes = append(k.bytes, v.Bytes()...)
		}
	}
	switch t.Kind() {
	case reflect.Bool:
		return func(k *keyWriter, v reflect.Value) { k.flag(v.Bool()) }
	case reflect.String:
		return func(k *keyWriter, v reflect.Value) { k.text(v.String()) }
	case reflect.Struct:
		return structEncoder(t)
	case reflect.Map:
		return mapEncoder(t)
	case reflect.Slice, reflect.Array:
		element := encoderOf(t.Elem())
		return func(k *keyWriter, v reflect.Value) {
			k.number(uint64(v.Len()))
			for i := range v.Len() {
				element(k, v.Index(i))
			}
		}
	case reflect.Pointer:
		target := encoderOf(t.Elem())
		return func(k *keyWriter, v reflect.Value) {
			if k.flag(!v.IsNil()) {
				target(k, v.Elem())
			}
		}
	case reflect.Interface:
		return func(k *keyWriter, v reflect.Value) {
			if k.flag(!v.IsNil()) {
				k.text(v.Elem().Type().String())
				encoderOf(v.Elem().Type())(k, v.Elem())
			}
		}
	}
	panic("a " + t.String() + " can't be a part of a key: list its field in key_fields_test.go")
}

func structEncoder(t reflect.Type) encoder {
	type field struct {
		index  int
		name   string
		encode encoder
	}
	var fields []field
	for i := range t.NumField() {
		name := t.String() + "." + t.Field(i).Name
		if encode := fieldEncoder(name, t.Field(i).Type); encode != nil {
			fields = append(fields, field{i, name, encode})
		}
	}
	return func(k *keyWriter, v reflect.Value) {
		for _, f := range fields {
			from, value := len(k.bytes), v.Field(f.index)
			f.encode(k, value)
			if k.census != nil && value.Kind() != reflect.Struct {
				k.census.note(f.name, k.bytes[from:])
			}
		}
	}
}

func mapEncoder(t reflect.Type) encoder {
	name, element := encoderOf(t.Key()), encoderOf(t.Elem())
	return func(k *keyWriter, v reflect.Value) {
		k.number(uint64(v.Len()))
		if v.Len() == 0 {
			return
		}
		from, pairs := len(k.bytes), make([][]byte, 0, v.Len())
		for pair := v.MapRange(); pair.Next(); k.bytes = k.bytes[:from] {
			name(k, pair.Key())
			element(k, pair.Value())
			pairs = append(pairs, slices.Clone(k.bytes[from:]))
		}
		slices.SortFunc(pairs, bytes.Compare)
		for _, pair := range pairs {
			k.bytes = append(k.bytes, pair...)
		}
	}
}
