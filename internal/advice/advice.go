// Package advice keeps an error's advice apart from its cause, so that raftctl can print the two separately, or give advice
// of its own.
package advice

import (
	"errors"
	"strings"
)

type advised struct {
	cause error
	text  string
}

// Error returns the cause, and then the advice.
func (e *advised) Error() string { return e.cause.Error() + ". " + e.text }

// Unwrap returns the cause.
func (e *advised) Unwrap() error { return e.cause }

// Add returns an error that wraps cause, and appends the sentences in text to its message.
func Add(cause error, text string) error { return &advised{cause, text} }

// Split returns the message of err without its advice, and that advice. The advice is "" unless err wraps a result of [Add].
func Split(err error) (what, text string) {
	e, ok := errors.AsType[*advised](err)
	if !ok {
		return err.Error(), ""
	}
	// Keep the context that wrappers have added.
	return strings.Replace(err.Error(), e.Error(), e.cause.Error(), 1), e.text
}
