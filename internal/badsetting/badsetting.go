// Package badsetting marks the errors that a restart does not cure, so that package service can exit with a code of its own for them.
package badsetting

// Error marks an error that can only be fixed by changing a setting. It keeps the error's text.
type Error struct{ error }

// Unwrap returns the error.
func (e Error) Unwrap() error { return e.error }

// Mark wraps err in an [Error]. It returns nil if err is nil.
func Mark(err error) error {
	if err == nil {
		return nil
	}
	return Error{err}
}
