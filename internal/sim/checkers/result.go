package checkers

import (
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sync"
)

// Results generates the value that the simulated state machine returns for each command. It can use many Go types, to
// test that client sessions cache each type correctly for retries.
type Results struct {
	// Varied makes different commands return results of different Go types. Otherwise each command returns its own
	// serial number.
	Varied bool
}

// receipt is a sample command result with nested fields. Encoding and decoding it with gob gives an equal value.
type receipt struct {
	Serial uint64
	Parts  []float64
	Labels map[string]bool // at most one key, so that the encoding is deterministic
}

// count is a sample command result: a flat struct that gob always encodes and decodes without loss.
type count struct{ Serial uint64 }

// ticket is a sample command result whose type is not registered with gob.
type ticket struct{ Serials []uint64 }

// errDeclined is wrapped by some results, and errUnused by none.
var errDeclined, errUnused = errors.New("declined"), errors.New("unused")

// refusal is a sample error that wraps errDeclined. Once a caller has changed reads, retries get its stored form.
type refusal struct{ serial, reads uint64 }

func (e *refusal) Error() string { return fmt.Sprint("command ", e.serial, ": ", errDeclined) }
func (e *refusal) Unwrap() error { return errDeclined }

// handle is a sample command result that gob can't encode, so a client session can cache it only in memory.
type handle struct{ serial uint64 }

// registerResults registers the result types with gob, and encodes each once. Gob numbers types in the order of first
// use within a process, so the encoded bytes would otherwise depend on earlier simulation runs.
var registerResults = sync.OnceFunc(func() {
	for _, v := range []any{&receipt{}, count{}} {
		gob.Register(v)
		// Ignore the error. If gob can't encode v, a later check of the cached results fails.
		_ = gob.NewEncoder(io.Discard).Encode(v)
	}
	_ = gob.NewEncoder(io.Discard).Encode(ticket{})
})

// Of returns the result of a command.
func (r Results) Of(serial uint64) any {
	if !r.Varied {
		return serial
	}
	registerResults()
	switch Mix(serial) % 16 {
	case 0:
		return nil
	case 1:
		return serial%2 == 0
	case 2:
		return int(int32(serial))
	case 3:
		return -int64(serial)
	case 4:
		return fmt.Sprint(serial)
	case 5, 6:
		return binary.AppendUvarint(nil, serial)
	case 7:
		return []byte(nil)
	case 8:
		return &receipt{serial, []float64{0.5}, map[string]bool{"paid": true}}
	case 9:
		return count{serial}
	case 10:
		return &handle{serial}
	case 11:
		return errors.New(fmt.Sprint("command ", serial, " is declined"))
	case 12:
		return ticket{[]uint64{serial}}
	case 13:
		return &refusal{serial: serial}
	}
	return serial
}

// right reports whether got is the expected result of the command with the given serial number. It then overwrites got,
// so that a later check fails if the library has shared that memory with another caller.
func (r Results) right(serial uint64, got any) bool {
	ok := reflect.DeepEqual(got, r.Of(serial))
	switch v := got.(type) {
	case error:
		// A stored error is another value, with the same text, that wraps the same errors.
		want, isError := r.Of(serial).(error)
		ok = isError && v.Error() == want.Error() && errors.Is(v, errDeclined) == errors.Is(want, errDeclined) && !errors.Is(v, errUnused)
	case ticket:
		clear(v.Serials)
	case []byte:
		clear(v)
	case *receipt:
		v.Parts[0]++
	}
	return ok
}

// spoil modifies a command's result in place, to test that a retry never returns the modified value. Call it only while
// no other caller shares the result.
func spoil(result any) {
	switch v := result.(type) {
	case *handle:
		v.serial++
	case *refusal:
		v.reads++
	}
}

// perishable reports whether a command's result can't be serialized. A client session can cache such a result only in
// memory, so a retry may find it lost.
func (r Results) perishable(serial uint64) bool {
	_, is := r.Of(serial).(*handle)
	return is
}
