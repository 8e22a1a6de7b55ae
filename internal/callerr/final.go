package callerr

import "errors"

// ErrFinal marks an error as permanent: the same request would fail on any member at any time. So a cluster tries no
// other replica, and service.Reply does not ask the client to retry. errors.Is matches it across processes.
var ErrFinal = errors.New("a retry would fail in the same way")

// Final wraps err so that it also matches [ErrFinal], which means that retrying is useless. The error's text is
// unchanged. Final returns nil if err is nil.
func Final(err error) error { return withMark(err, ErrFinal) }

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

// Unwrap returns the original error.
func (m *marked) Unwrap() error { return m.error }

// Is makes [errors.Is] match the sentinel m.mark.
func (m *marked) Is(target error) bool { return target == m.mark }
