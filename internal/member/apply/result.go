package apply

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"reflect"
)

// result is a command's result, cached to answer retries. It is encoded at once, because the caller may modify the
// value, and because snapshots include results.
//
// A value that can't be encoded losslessly is cached as it is. It is lost if it is modified or the member restarts. An
// error is cached in both forms, so that a prompt retry gets the very same error.
type result struct {
	// short has an encoding of shortBytes bytes. So a number or a flag needs no allocation.
	short      [15]byte
	shortBytes uint8
	// long holds a result that does not fit into short. Copies of a result share the longResult, so it must not be modified.
	// If long is nil and shortBytes is 0, the result is no longer available.
	long *longResult
}

// longResult is separate from [result], so that the answers of a pipeline stay small.
type longResult struct {
	// encoded is nil if the value has no encoding.
	encoded []byte
	// live holds the command's result as a Go value, if it is an error or can't be encoded losslessly.
	live *live
}

// encodedResult returns a result without a Go value. It may retain encoded.
func encodedResult(encoded []byte) (r result) {
	if len(encoded) > len(r.short) {
		return result{long: &longResult{encoded: encoded}}
	}
	r.shortBytes = uint8(copy(r.short[:], encoded))
	return r
}

// live returns the result as a Go value, or nil.
func (r *result) live() *live {
	if r.long == nil {
		return nil
	}
	return r.long.live
}

// live is a command's result that is kept as a Go value. The state machine or the command's caller may still modify the
// value, so a fingerprint is stored to detect that.
type live struct {
	value any
	was   fingerprint
}

// liveBytes is the minimum size assumed for a cached result that is not encoded. It is generous, because a Go value may
// retain memory that reflection can't measure.
const liveBytes = 16 << 10

// These type tags are the first byte of an encoded command result, and are part of the disk format. A release that
// reads an unknown tag reports the result as unavailable.
const (
	resultNil   = 0
	resultFalse = 1
	resultTrue  = 2
	// resultInt, resultInt64 and resultUint64 are followed by the number as 8 little-endian bytes.
	resultInt    = 3
	resultInt64  = 4
	resultUint64 = 5
	resultString = 6
	resultBytes  = 7
	resultGob    = 8 // an interface value in the encoding of encoding/gob
	resultError  = 9 // the text of an error, and perhaps more; see encodeError

	resultNilBytes = 10
	resultOfType   = 11 // the id of a type, and a value of that type in the encoding of encoding/gob
)

// resultOf converts a value into a stored result.
func resultOf(value any) (result, Loss) {
	var r result
	if r.setBasic(value) {
		return r, Loss{}
	}
	t, was := resultTypeOf(reflect.TypeOf(value)), fingerprintOf(value)
	if was.huge {
		return result{}, lossOfValue(t, was)
	}
	l := &longResult{encoded: t.encode(value, was)}
	r.long = l
	refusal, isError := value.(error)
	if isError || l.encoded == nil {
		l.live = &live{value, was}
	}
	// An error of an unregistered type must stay a refusal in a process that does not know the type.
	if isError && !was.cyclic && (l.encoded == nil || l.encoded[0] != resultGob) {
		switch e := encodeError(refusal, l.encoded); {
		case e.isTooLarge():
			l.encoded = nil
			return r, lossOfTree(refusal)
		case e.encoded != nil:
			l.encoded = e.encoded
			return r, e.loss
		}
	}
	if l.encoded == nil {
		return r, lossOfValue(t, was)
	}
	return r, Loss{}
}

// setBasic encodes the common types without gob, which is slower. It returns false for any other type.
func (r *result) setBasic(value any) bool {
	switch v := value.(type) {
	case nil:
		setEncoding(r, resultNil, "")
	case bool:
		if v {
			setEncoding(r, resultTrue, "")
		} else {
			setEncoding(r, resultFalse, "")
		}
	case int:
		r.setNumber(resultInt, uint64(v))
	case int64:
		r.setNumber(resultInt64, uint64(v))
	case uint64:
		r.setNumber(resultUint64, v)
	case string:
		setEncoding(r, resultString, v)
	case []byte:
		if v == nil {
			setEncoding(r, resultNilBytes, "")
		} else {
			setEncoding(r, resultBytes, v)
		}
	default:
		return false
	}
	return true
}

func (r *result) setNumber(kind byte, n uint64) {
	r.short[0], r.shortBytes = kind, 9
	binary.LittleEndian.PutUint64(r.short[1:], n)
}

func setEncoding[T string | []byte](r *result, kind byte, data T) {
	if len(data) >= len(r.short) {
		r.long = &longResult{encoded: append([]byte{kind}, data...)}
		return
	}
	r.short[0], r.shortBytes = kind, uint8(1+len(data))
	copy(r.short[1:], data)
}

// encoding returns the stored form of the result, which is empty if there is none. It may share r's memory.
func (r *result) encoding() []byte {
	if r.long != nil {
		return r.long.encoded
	}
	return r.short[:r.shortBytes]
}

// bytes estimates the result's memory use, which counts towards the limit maxResultBytes.
func (r *result) bytes() int {
	if l := r.live(); l != nil {
		return max(liveBytes, l.was.bytes+len(r.long.encoded))
	}
	return len(r.encoding())
}

// value returns the result, or an error that wraps [ErrNoResult].
func (r *result) value() (any, error) {
	if l := r.live(); l != nil && fingerprintOf(l.value) == l.was {
		return l.value, nil
	}
	encoding := r.encoding()
	if len(encoding) == 0 {
		return nil, ErrNoResult
	}
	kind, b := encoding[0], encoding[1:]
	switch {
	case kind == resultNil && len(b) == 0:
		return nil, nil
	case kind <= resultTrue && len(b) == 0:
		return kind == resultTrue, nil
	case kind == resultInt && len(b) == 8:
		// Check for overflow, because int has only 32 bits on some machines.
		if n := int64(binary.LittleEndian.Uint64(b)); int64(int(n)) == n {
			return int(n), nil
		}
	case kind == resultInt64 && len(b) == 8:
		return int64(binary.LittleEndian.Uint64(b)), nil
	case kind == resultUint64 && len(b) == 8:
		return binary.LittleEndian.Uint64(b), nil
	case kind == resultString:
		return string(b), nil
	case kind == resultBytes:
		return bytes.Clone(b), nil
	case kind == resultNilBytes && len(b) == 0:
		return []byte(nil), nil
	case kind == resultError:
		return decodeError(string(b)), nil
	case kind == resultGob || kind == resultOfType:
		value, err := decodeValue(kind, b)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoResult, err)
		}
		return value, nil
	}
	return nil, fmt.Errorf("%w: can't decode a stored result of kind %d with %d bytes", ErrNoResult, kind, len(b))
}
