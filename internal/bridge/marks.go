package bridge

import "errors"

// ErrFinal marks the failure of a call that would fail in the same way if it were repeated, on any member and at any
// time, until the program or the request is corrected. A cluster does not try another replica after such a failure, and
// service.Reply does not ask the client to repeat the request. The mark is preserved when the error is sent to another
// process.
var ErrFinal = errors.New("a retry would fail in the same way")

// Final returns err with the mark [ErrFinal], and with the same text. It returns nil for nil.
func Final(err error) error { return withMark(err, ErrFinal) }

// ErrKeyUnused marks the refusal of a command whose idempotency key was looked up in a current state, and was not
// found. Only such a refusal may tell a caller with a key that nothing has changed. The mark is preserved when the
// error is sent to another process.
var ErrKeyUnused = errors.New("no command has run with the key")

// KeyUnused returns err with the mark [ErrKeyUnused], and with the same text. It returns nil for nil.
func KeyUnused(err error) error { return withMark(err, ErrKeyUnused) }

// ErrKeyUnchecked marks the refusal of a typed command whose idempotency key is not known to be unused. Every refusal
// of a command with a key has either this mark or [ErrKeyUnused].
var ErrKeyUnchecked = errors.New("an earlier call with the key may have been applied, so keep the key")

func withMark(err, mark error) error {
	if err == nil {
		return nil
	}
	return &marked{err, mark}
}

// marked is an error in which [errors.Is] also finds a mark.
type marked struct {
	error
	mark error
}

// Unwrap is for [errors.Is].
func (m *marked) Unwrap() error { return m.error }

// Is is for [errors.Is].
func (m *marked) Is(target error) bool { return target == m.mark }
