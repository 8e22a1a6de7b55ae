package apply

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"reflect"
	"sync"
	"sync/atomic"
)

// This file remembers the types of the results that this process has had, so that it can decode them without a registration.
// The library must not call gob.Register instead: the program's own call could then panic, and the program's commands would
// decode only on some members.

// resultType is a type that a command of this process has returned.
type resultType struct {
	typ reflect.Type
	// id identifies the type in stored results. It is a hash of the type's name and fields.
	id uint64
	// ownsID is false if an earlier type of this process has the same id, as types that are local to two functions can.
	ownsID bool
	// streams holds the idle streams (*gobStream) for this type.
	streams sync.Pool
	// reported is true once a [Loss] of this type has been reported.
	reported atomic.Bool
}

const typeIDBytes = 8

// resultTypes maps a [reflect.Type] to its *resultType, and typesByID maps an id to its [reflect.Type].
var resultTypes, typesByID sync.Map

func resultTypeOf(typ reflect.Type) *resultType {
	t, known := resultTypes.Load(typ)
	if !known {
		h := fnv.New64a()
		describeType(h, typ, map[reflect.Type]bool{})
		owner, _ := typesByID.LoadOrStore(h.Sum64(), typ)
		t, _ = resultTypes.LoadOrStore(typ, &resultType{typ: typ, id: h.Sum64(), ownsID: owner == typ})
	}
	return t.(*resultType)
}

// learnType makes the stored results with the type of value decodable.
func learnType(value any) {
	switch value.(type) {
	case nil, bool, int, int64, uint64, string, []byte, *settled:
	default:
		resultTypeOf(reflect.TypeOf(value))
	}
}

// describeType writes the name and the exported fields of t. So a program that changes a type loses the stored results of that
// type, and never misreads them. The description determines stored ids, and must not change.
func describeType(w io.Writer, t reflect.Type, done map[reflect.Type]bool) {
	_, _ = fmt.Fprintln(w, t.PkgPath(), t, t.Kind())
	if done[t] {
		return
	}
	done[t] = true
	switch t.Kind() {
	case reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() {
				_, _ = fmt.Fprintln(w, f.Name)
				describeType(w, f.Type, done)
			}
		}
	case reflect.Map:
		describeType(w, t.Key(), done)
		describeType(w, t.Elem(), done)
	case reflect.Array, reflect.Pointer, reflect.Slice:
		describeType(w, t.Elem(), done)
	}
}

var errUnknownType = errors.New("no command has returned its type since this process started, or the type has changed; " +
	"retry later or on another member, and register the type with gob.Register to avoid this")

// cutResultType returns the type whose id is at the start of b, and the rest of b.
func cutResultType(b []byte) (reflect.Type, []byte, error) {
	if len(b) >= typeIDBytes {
		if t, known := typesByID.Load(binary.LittleEndian.Uint64(b)); known {
			return t.(reflect.Type), b[typeIDBytes:], nil
		}
	}
	return nil, nil, errUnknownType
}
