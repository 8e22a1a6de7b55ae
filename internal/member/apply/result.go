package apply

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/jraft-go/jraft/internal/callerr"
)

// result is a command's result, cached to answer retries. It is encoded at once, because the caller may modify the
// value, and because snapshots include results.
//
// A value that can't be encoded losslessly is cached as it is. It is lost if it is modified or the member restarts. An
// error is cached in both forms, so that errors.Is works.
type result struct {
	encoded []byte // nil if the value has no encoding
	// live holds the command's result as a Go value, if it is an error or can't be encoded losslessly. If this field
	// and the encoding are both nil, the result is no longer available.
	live *live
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
	resultError  = 9 // the text of an error, and perhaps its status; see statusMark

	resultNilBytes = 10
)

// resultOf converts a value into a stored result. It encodes the common types directly, because gob takes microseconds.
func resultOf(value any) result {
	number := func(kind byte, n uint64) result {
		return result{encoded: binary.LittleEndian.AppendUint64([]byte{kind}, n)}
	}
	switch v := value.(type) {
	case nil:
		return result{encoded: []byte{resultNil}}
	case bool:
		if v {
			return result{encoded: []byte{resultTrue}}
		}
		return result{encoded: []byte{resultFalse}}
	case int:
		return number(resultInt, uint64(v))
	case int64:
		return number(resultInt64, uint64(v))
	case uint64:
		return number(resultUint64, v)
	case string:
		return result{encoded: append([]byte{resultString}, v...)}
	case []byte:
		if v == nil {
			return result{encoded: []byte{resultNilBytes}}
		}
		return result{encoded: append([]byte{resultBytes}, v...)}
	}
	return otherResult(value)
}

// otherResult is the slow path of resultOf. It encodes the value with gob if that is lossless, and otherwise keeps the
// value in memory. A value that is too large is dropped.
func otherResult(value any) (r result) {
	was := fingerprintOf(value)
	if was.huge {
		return r
	}
	if !was.cyclic && !was.guarded {
		r.encoded = encodeFaithfully(value, was)
	}
	refusal, isError := value.(error)
	if isError || r.encoded == nil {
		r.live = &live{value, was}
	}
	if isError && r.encoded == nil && !was.cyclic {
		r.encoded = encodeError(refusal)
	}
	return r
}

// faithfulTypes is the set of types ([reflect.Type]) that gob is known to encode losslessly. Values of other types are
// decoded after encoding, to verify that nothing was lost. The set avoids that slow step.
var faithfulTypes sync.Map

// encodeFaithfully returns the gob encoding of value, or nil if decoding would not reproduce the value exactly. For
// example, gob drops unexported fields, flattens pointers, and decodes empty slices and pointers to zero as nil. The
// second argument is the value's fingerprint.
func encodeFaithfully(value any, was fingerprint) []byte {
	b, err := encodeGob(value)
	if err != nil {
		return nil
	}
	if _, known := faithfulTypes.Load(reflect.TypeOf(value)); known {
		return b
	}
	if decoded, err := decodeGob(b[1:]); err != nil || fingerprintOf(decoded) != was {
		return nil
	}
	if !was.varied {
		faithfulTypes.Store(reflect.TypeOf(value), nil)
	}
	return b
}

// encodeError encodes the text and the HTTP status of err. It returns nil if err.Error panics, or if err is the zero value of a
// non-struct type, such as a nil *MyError. Such a value means success, and must not be decoded as a failure.
func encodeError(err error) (b []byte) {
	if v := reflect.ValueOf(err); v.Kind() != reflect.Struct && v.IsZero() {
		return nil
	}
	defer func() { _ = recover() }()
	b = append([]byte{resultError}, err.Error()...)
	if own, ok := errors.AsType[*callerr.StatusError](err); ok {
		return fmt.Append(b, statusMark, callerr.StatusOf(own))
	}
	if bytes.Contains(b, []byte(statusMark)) {
		// The text may quote a client, who must not be able to choose the status.
		return fmt.Append(b, statusMark, 0)
	}
	return b
}

// statusMark separates the text of an error from its HTTP status, which is 0 if it has none. Such an error has no type tag of its
// own, because earlier releases would then report the refused command as applied, with a lost result. They show the mark as a
// part of the text, so it must be printable.
const statusMark = "; service.Error status "

func decodeError(text string) error {
	if end := strings.LastIndex(text, statusMark); end >= 0 {
		switch status, err := strconv.Atoi(text[end+len(statusMark):]); {
		case err == nil && status == 0:
			return errors.New(text[:end])
		case status >= 400 && status <= 599:
			return callerr.NewStatusError(status, text[:end])
		}
	}
	return errors.New(text)
}

// bytes estimates the result's memory use, which counts towards the limit maxResultBytes.
func (r *result) bytes() int {
	if r.live != nil {
		return max(liveBytes, r.live.was.bytes+len(r.encoded))
	}
	return len(r.encoded)
}

// value returns the result, or an error that wraps [ErrNoResult].
func (r *result) value() (any, error) {
	if r.live != nil && fingerprintOf(r.live.value) == r.live.was {
		return r.live.value, nil
	}
	if len(r.encoded) == 0 {
		return nil, ErrNoResult
	}
	kind, b := r.encoded[0], r.encoded[1:]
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
	case kind == resultGob:
		value, err := decodeGob(b)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoResult, err)
		}
		return value, nil
	}
	return nil, fmt.Errorf("%w: can't decode a stored result of kind %d with %d bytes", ErrNoResult, kind, len(b))
}

// encodeGob returns the tag byte resultGob followed by the gob encoding of value. It fails if the user has not
// registered the value's type with gob.
func encodeGob(value any) (b []byte, err error) {
	defer func() { err = panicked(recover(), err) }()
	buf := bytes.NewBuffer([]byte{resultGob})
	err = gob.NewEncoder(buf).Encode(&value)
	return buf.Bytes(), err
}

func decodeGob(b []byte) (value any, err error) {
	defer func() { err = panicked(recover(), err) }()
	err = gob.NewDecoder(bytes.NewReader(b)).Decode(&value)
	return value, err
}

// panicked converts a panic in a type's own encoding methods into an error. If r is nil, it returns err.
func panicked(r any, err error) error {
	if r != nil {
		return fmt.Errorf("panic: %v", r)
	}
	return err
}
