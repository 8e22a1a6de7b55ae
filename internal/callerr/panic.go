package callerr

import (
	"slices"
	"strings"
	"time"
)

// Panic is the error that a caller gets in place of a panic. A panic's value may quote the state or another client's command, and
// programs pass the text of an error on to their clients. So that text omits the value, which goes to the log.
type Panic struct {
	// Text says what has panicked, and whose log has the value.
	Text string
	// Cause has the panic's value.
	Cause error
}

// Error implements error.
func (p *Panic) Error() string { return p.Text }

// Unwrap is for [errors.Is].
func (p *Panic) Unwrap() error { return p.Cause }

// PanicLogInterval is the minimum time between two log lines for the same kind of panic. Without it, a client could flood the log.
const PanicLogInterval = 10 * time.Second

// release16Panics lists the words that precede a panic's value in the errors of release 16.
var release16Panics = []string{"panic in ", "logs the stack: ", " panicked: "}

// FromPeer returns an error that another process has sent. If its text has a panic's value, the result is a [Panic].
//
// Only a peer of release 16 sends such a text.
func FromPeer(err error) error {
	if err == nil || !slices.ContainsFunc(release16Panics, func(words string) bool { return strings.Contains(err.Error(), words) }) {
		return err
	}
	return &Panic{"the program has panicked in another process, whose log has the cause", err}
}
