package apply

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/jraft-go/jraft/internal/callerr"
)

// This file stores an error as its text, so that a refusal stays a refusal in every process. Two suffixes may follow the text.
// They have no type tags of their own, because earlier releases would then report the refused command as applied, with a lost
// result. A release that does not know a suffix shows it as a part of the text, so it must be printable.
const (
	// treeMark precedes a word for each error in the tree that [errors.Is] walks. A word has the error's id, followed by the
	// error itself if gob reproduces it, in base64. The suffix is omitted if the text and the status give the whole error.
	treeMark = "; error tree"
	// statusMark precedes the HTTP status of the error, which is 0 if it has none.
	statusMark = "; service.Error status "
)

const errorIDBytes = 8

var (
	wordEncoding = base64.RawURLEncoding

	textErrorType   = reflect.TypeOf(errors.New(""))
	statusErrorType = reflect.TypeFor[*callerr.StatusError]()
	joinErrorType   = reflect.TypeOf(errors.Join(ErrNoResult))
	// genericErrors are the types of errors that have nothing but their text, their status, and the errors that they wrap.
	genericErrors = []reflect.Type{textErrorType, statusErrorType, joinErrorType,
		reflect.TypeOf(fmt.Errorf("%w", ErrNoResult)), reflect.TypeOf(fmt.Errorf("%w%w", ErrNoResult, ErrNoResult))}
)

// maxTreeWork limits the work of storing one error, in bytes that are printed, hashed or encoded. Each error in a tree covers all
// that it wraps, so the work can grow much faster than the tree. A single error of maxResultBytes takes three times its size.
const maxTreeWork = 4 * maxResultBytes

// valueWork is the work of visiting one value by reflection, which takes about as long as hashing this many bytes.
const valueWork = 64

// errorID identifies an error in all processes, by its text and by its type or status.
func errorID(err error) uint64 { return idWithText(err, err.Error()) }

// idWithText is [errorID] for an error whose text is known.
func idWithText(err error, text string) uint64 {
	kind := ""
	if own, ok := err.(*callerr.StatusError); ok {
		kind = strconv.Itoa(callerr.StatusOf(own))
	} else if !isGeneric(err) {
		kind = reflect.TypeOf(err).String()
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(kind + " "))
	_, _ = h.Write([]byte(text))
	return h.Sum64()
}

// errorEncoder builds the stored form of an error.
type errorEncoder struct {
	encoded []byte
	loss    Loss
	tree    []treeError
	// work counts toward maxTreeWork.
	work int
}

// isTooLarge reports whether the error can't be stored. A part of its tree would not do, because [errors.Is] would then silently
// fail for a retry.
func (e *errorEncoder) isTooLarge() bool { return e.work > maxTreeWork }

// encodeError returns the stored form of err, which must not be cyclic. own is the encoding of err by gob, or nil.
//
// The form is nil if err is too large, if err.Error panics, or if err is the zero value of a non-struct type, such as a nil *MyError.
// Such a value means success, and must not be decoded as a failure.
func encodeError(err error, own []byte) (e errorEncoder) {
	if v := reflect.ValueOf(err); v.Kind() != reflect.Struct && v.IsZero() {
		return e
	}
	defer func() { _ = recover() }()
	text := err.Error()
	encoded := append(append(make([]byte, 0, len(text)+64), resultError), text...)

	// The text may quote a client, who must not be able to choose a suffix. So a mark in the text makes its suffix mandatory.
	if t := reflect.TypeOf(err); (t != textErrorType && t != statusErrorType) || strings.Contains(text, treeMark) {
		e.addTree(err, own)
		if e.isTooLarge() {
			return e
		}
		encoded = append(encoded, treeMark...)
		for _, t := range e.tree {
			word := binary.LittleEndian.AppendUint64(make([]byte, 0, errorIDBytes), t.id)
			encoded = wordEncoding.AppendEncode(append(encoded, ' '), append(word, t.own...))
		}
	}
	if status := statusOf(err); status != 0 || bytes.Contains(encoded, []byte(statusMark)) {
		encoded = strconv.AppendInt(append(encoded, statusMark...), int64(status), 10)
	}
	e.encoded = encoded
	return e
}

// statusOf returns the HTTP status of err, or 0.
func statusOf(err error) int {
	defer func() { _ = recover() }() // err may wrap a nil pointer
	if own, ok := errors.AsType[*callerr.StatusError](err); ok {
		return callerr.StatusOf(own)
	}
	return 0
}

// addTree adds err, and then the errors that it wraps, to e.tree. own is the encoding of err by gob, or nil. It returns the text of
// err, and an estimate of how many bytes a call of err.Error copies.
func (e *errorEncoder) addTree(err error, own []byte) (text string, printing int) {
	at, loss := len(e.tree), e.loss
	defer func() {
		// An error that can't be printed, such as a nil pointer, matches nothing.
		if recover() != nil {
			e.tree, e.loss = slices.Delete(e.tree, at, at+1), loss
		}
	}()
	e.tree = append(e.tree, treeError{own: own})
	e.work += errorIDBytes + len(own)
	if own == nil && !isGeneric(err) && (e.loss.Type == nil || e.loss.OnlyType) {
		e.loss = lossOfError(err)
	}
	texts, below := e.addWrapped(err)
	if !isGeneric(err) {
		// Assume that its method Error prints all the wrapped errors again.
		e.work += below
	}
	switch {
	case e.isTooLarge():
		return "", 0
	case reflect.TypeOf(err) == joinErrorType:
		// Its method Error would print the whole subtree again, which takes cubic time for errors that are joined in a loop.
		text = strings.Join(texts, "\n")
	case isGeneric(err):
		// The error has stored its text.
		text, below = err.Error(), 0
	default:
		text = err.Error()
	}
	e.work += len(text)
	e.tree[at].id = idWithText(err, text)
	return text, below + len(text)
}

// addWrapped calls [errorEncoder.addTree] for each error that err wraps, and returns their texts and the sum of their estimates.
func (e *errorEncoder) addWrapped(err error) (texts []string, printing int) {
	for _, inner := range unwrap(err) {
		if inner == nil || e.isTooLarge() {
			continue
		}
		var own []byte
		if !isGeneric(inner) {
			was := fingerprintOf(inner)
			e.work += was.bytes + was.values*valueWork
			own = resultTypeOf(reflect.TypeOf(inner)).encode(inner, was)
		}
		text, cost := e.addTree(inner, own)
		texts, printing = append(texts, text), printing+cost
	}
	return texts, printing
}

// unwrap returns the errors that err wraps directly. Some of them may be nil.
func unwrap(err error) []error {
	defer func() { _ = recover() }() // err may be a nil pointer
	switch wrapper := err.(type) {
	case interface{ Unwrap() error }:
		return []error{wrapper.Unwrap()}
	case interface{ Unwrap() []error }:
		return wrapper.Unwrap()
	}
	return nil
}

func isGeneric(err error) bool { return slices.Contains(genericErrors, reflect.TypeOf(err)) }

// storedError is what a retry gets in place of the error that its command has returned.
type storedError struct {
	// errs begins with an error that has the original's text and status. Copies of those errors in the original's tree that
	// this process can decode follow, for [errors.As] and for their own Is methods.
	errs []error
	// tree describes the original error, and every error that the original wraps, directly or indirectly.
	tree []treeError
}

// treeError is a word of the suffix that begins with treeMark.
type treeError struct {
	id uint64
	// own is the error's encoding by gob. It is empty if gob does not reproduce the error.
	own []byte
}

// decode returns a copy of the error, or nil if it is not stored, or this process can't decode it.
func (t treeError) decode() (copied error) {
	if len(t.own) > 0 {
		if value, err := decodeValue(t.own[0], t.own[1:]); err == nil {
			copied, _ = value.(error)
		}
	}
	return copied
}

func (e *storedError) Error() string   { return e.errs[0].Error() }
func (e *storedError) Unwrap() []error { return e.errs }

// Is compares ids, so the process need not have returned target before. A copy tells errors of one type and text apart.
func (e *storedError) Is(target error) bool {
	defer func() { _ = recover() }() // target may be a nil pointer
	id := errorID(target)
	return slices.ContainsFunc(e.tree, func(t treeError) bool {
		if t.id != id {
			return false
		}
		// No command may have returned the type since this process started.
		learnType(target)
		copied := t.decode()
		return copied == nil || fingerprintOf(copied) == fingerprintOf(target)
	})
}

// decodeError is the inverse of encodeError. stored is what follows the tag.
func decodeError(stored string) error {
	stored, status := cutStatus(stored)
	text, tree := cutTree(stored)
	var copies []error
	for _, t := range tree {
		if copied := t.decode(); copied != nil {
			copies = append(copies, copied)
		}
	}
	// A copy that is no pointer also satisfies == and a type assertion. The copy of a pointer would not even satisfy errors.Is.
	if len(tree) == 1 && len(copies) == 1 && reflect.TypeOf(copies[0]).Kind() != reflect.Pointer {
		return copies[0]
	}
	plain := errors.New(text)
	if status != 0 {
		plain = callerr.NewStatusError(status, text)
	}
	if tree == nil {
		tree = []treeError{{id: errorID(plain)}}
	}
	return &storedError{append([]error{plain}, copies...), tree}
}

// cutStatus removes the suffix that begins with statusMark, if there is a valid one.
func cutStatus(stored string) (rest string, status int) {
	if end := strings.LastIndex(stored, statusMark); end >= 0 {
		status, err := strconv.Atoi(stored[end+len(statusMark):])
		if err == nil && (status == 0 || (status >= 400 && status <= 599)) {
			return stored[:end], status
		}
	}
	return stored, 0
}

// cutTree removes the suffix that begins with treeMark, if there is a valid one.
func cutTree(stored string) (text string, tree []treeError) {
	end := strings.LastIndex(stored, treeMark)
	if end < 0 {
		return stored, nil
	}
	for word := range strings.FieldsSeq(stored[end+len(treeMark):]) {
		b, err := wordEncoding.DecodeString(word)
		if err != nil || len(b) < errorIDBytes {
			return stored, nil
		}
		tree = append(tree, treeError{binary.LittleEndian.Uint64(b), b[errorIDBytes:]})
	}
	return stored[:end], tree
}
