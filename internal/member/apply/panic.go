package apply

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strconv"
	"strings"
	"unicode"
)

// Panic is the error for a panic that was recovered. Its text is short, because callers get it; the
// stack is for the log.
type Panic struct {
	Where string // what was running, for instance "the state machine at index 7"
	Cause error
	Stack []byte
}

// Recovered returns the error for the result of recover; nil: the goroutine was ended by
// runtime.Goexit. It must be called by the deferred function.
func Recovered(where string, r any) *Panic {
	cause, ok := r.(error)
	switch {
	case r == nil:
		cause = errors.New("it called runtime.Goexit")
	case !ok:
		cause = fmt.Errorf("%v", r)
	}
	return &Panic{where, cause, debug.Stack()}
}

// Error returns where the panic was, and its value. That may hold a client's text, so it is quoted
// if it could forge a line of a log.
func (p *Panic) Error() string {
	value := fmt.Sprint(p.Cause)
	if strings.ContainsFunc(value, unicode.IsControl) {
		value = strconv.Quote(value)
	}
	return fmt.Sprintf("panic in %s: %s", p.Where, value)
}

// Unwrap returns the value, if it was an error.
func (p *Panic) Unwrap() error { return p.Cause }
