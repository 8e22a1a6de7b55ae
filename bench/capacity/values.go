//go:build linux

package main

import (
	"encoding/binary"

	"github.com/jraft-go/jraft/typed"
)

// value is a form in which the service stores the value of a record.
type value[V any] interface {
	// from converts the bytes of a record. It ignores its receiver.
	from([]byte) V
	bytes() []byte
}

// plainValue is a value without indexes.
type plainValue []byte

func (plainValue) from(b []byte) plainValue { return b }
func (v plainValue) bytes() []byte          { return v }

// indexedValue takes two fields from the random bytes of a record, so the keys of both indexes are scattered.
type indexedValue struct {
	Serial uint64
	Owner  uint16
	Rest   []byte
}

func (indexedValue) from(b []byte) indexedValue {
	return indexedValue{binary.BigEndian.Uint64(b), binary.BigEndian.Uint16(b[8:]), b[10:]}
}

func (v indexedValue) bytes() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, valueBytes), v.Serial)
	return append(binary.BigEndian.AppendUint16(b, v.Owner), v.Rest...)
}

func newIndexedApp() *typed.App[state[indexedValue]] {
	app := typed.New[state[indexedValue]](typed.Isolated())
	values := func(s *state[indexedValue]) *typed.Map[string, indexedValue] { return &s.Values }
	typed.Index[uint64](app, "serial", values, "Serial", typed.Unique())
	typed.Index[uint16](app, "owner", values, "Owner")
	return app
}
