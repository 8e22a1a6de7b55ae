package bridge

import "errors"

// ErrFinal marks the failure of a call that would fail in the same way if it were repeated, on any member and at any
// time, until the program or the request is corrected. A cluster does not try another replica after such a failure, and
// service.Reply does not ask the client to repeat the request. The mark is preserved when the error is sent to another
// process.
var ErrFinal = errors.New("a retry would fail in the same way")

// Final wraps err so that it also matches [ErrFinal], which means that retrying is useless. The error's text is
// unchanged. Final returns nil if err is nil.
func Final(err error) error { return withMark(err, ErrFinal) }

// ErrKeyUnused is added to the error of a rejected command when an up-to-date state shows that its idempotency key is
// unused. It proves that no earlier attempt was applied either. Without it, the client must not be told that nothing
// has changed. errors.Is still finds it after the error was sent to another process.
var ErrKeyUnused = errors.New("no command has run with the key")

// KeyUnused wraps err so that it also matches [ErrKeyUnused]. The error's text is unchanged. KeyUnused returns nil if
// err is nil.
func KeyUnused(err error) error { return withMark(err, ErrKeyUnused) }

// ErrKeyUnchecked warns that, although this call was rejected, an earlier call with the same idempotency key may have
// been applied. Its opposite is [ErrKeyUnused].
var ErrKeyUnchecked = errors.New("an earlier call with the key may have been applied, so keep the key")

func withMark(err, mark error) error {
	if err == nil {
		return nil
	}
	return &marked{err, mark}
}

// marked wraps an error so that [errors.Is] also matches the sentinel in the field mark. The error's text is unchanged.
type marked struct {
	error
	mark error
}

// Unwrap is for [errors.Is].
func (m *marked) Unwrap() error { return m.error }

// Is is for [errors.Is].
func (m *marked) Is(target error) bool { return target == m.mark }
