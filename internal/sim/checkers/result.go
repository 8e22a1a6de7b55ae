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

// Results decides what the state machine returns for a command. The types vary because sessions store each type
// differently, and a repeated command must get the same result.
type Results struct {
	// Varied makes the result's type depend on the serial. Otherwise the result is the serial itself.
	Varied bool
}

// receipt is a result that survives a gob round trip unchanged.
type receipt struct {
	Serial uint64
	Parts  []float64
	Labels map[string]bool // at most one key, so that the encoding is deterministic
}

// count is a result that survives a gob round trip, whatever its value.
type count struct{ Serial uint64 }

// handle has no encoding, so a session keeps it only in memory.
type handle struct{ serial uint64 }

// registerResults registers the result types with gob. It also makes gob assign their type numbers, which would
// otherwise depend on the seeds that ran before.
var registerResults = sync.OnceFunc(func() {
	for _, v := range []any{&receipt{}, count{}} {
		gob.Register(v)
		_ = gob.NewEncoder(io.Discard).Encode(v) // a failure would lose results, which I42 reports
	}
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
	}
	return serial
}

// right reports whether a caller has got the result of its command. It then modifies the result, as a caller may, so
// that the check fails for any later caller that shares the same value.
func (r Results) right(serial uint64, got any) bool {
	ok := reflect.DeepEqual(got, r.Of(serial))
	switch v := got.(type) {
	case []byte:
		clear(v)
	case *receipt:
		v.Parts[0]++
	}
	return ok
}

// spoil modifies a result that a session keeps by reference, so that a repeated command that gets the same value fails
// its check. All callers on a member share such a value. Only the first caller may modify it, and only before any other
// caller has it.
func spoil(result any) {
	if v, ok := result.(*handle); ok {
		v.serial++
	}
}

// perishable reports whether the result of a command has no encoding.
func (r Results) perishable(serial uint64) bool {
	_, is := r.Of(serial).(*handle)
	return is
}
