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

// Results says what the state machine returns for a command. Sessions keep each type in another
// way, so that a command that is repeated gets the same result.
type Results struct {
	Varied bool // the type depends on the serial; otherwise the result is the serial itself
}

// receipt comes back from gob as it was.
type receipt struct {
	Serial uint64
	Parts  []float64
	Labels map[string]bool // one at most, or the encoding would not be the same in each run
}

// count does, too, whatever its value is.
type count struct{ Serial uint64 }

// handle has no encoding, so a session keeps it only in memory.
type handle struct{ serial uint64 }

// registerResults also has gob number the types, which would otherwise depend on the seeds that ran
// before.
var registerResults = sync.OnceFunc(func() {
	for _, v := range []any{&receipt{}, count{}} {
		gob.Register(v)
		_ = gob.NewEncoder(io.Discard).Encode(v) // without it, results are lost, and I42 says so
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

// right reports whether a caller has got the result of its command. The caller then changes it, as
// it may, and no later one must notice that.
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

// spoil changes a result that a session keeps as it is, so that a repetition must not get it. All
// callers on a member share such a value: only the first may change it, before any other has it.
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
