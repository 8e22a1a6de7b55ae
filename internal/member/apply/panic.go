package apply

import (
	"errors"
	"fmt"
	"runtime/debug"
	"strconv"
	"strings"
	"unicode"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
)

// Panic is the error for a panic that was recovered. Its text has the panic's value, and is for the log and node.Node.Err.
// Pass it through [ForCaller] before a call returns it.
type Panic struct {
	Where string // what was running, for instance "the state machine at index 7"
	Cause error
	Stack []byte
	// Detail optionally describes the log entry that caused the panic, for instance by the name of its command.
	Detail string
	// Argument describes the argument of the command that panicked, shortened if necessary. It is empty if the argument
	// is unknown. It is one client's data, so the text of the error omits it.
	Argument string
}

// Recovered returns the error for r, the result of recover. A nil r means that the goroutine was ended by
// runtime.Goexit. Recovered must be called from the deferred function, to capture the stack.
func Recovered(where string, r any) *Panic {
	cause, ok := r.(error)
	switch {
	case r == nil:
		cause = errors.New("it called runtime.Goexit")
	case !ok:
		cause = fmt.Errorf("%v", r)
	}
	return &Panic{Where: where, Cause: cause, Stack: debug.Stack()}
}

// Error returns where the panic happened, and its value. A value with control characters is quoted, to prevent log
// injection by clients.
func (p *Panic) Error() string {
	value := fmt.Sprint(p.Cause)
	if strings.ContainsFunc(value, unicode.IsControl) {
		value = strconv.Quote(value)
	}
	if p.Detail != "" {
		value += "; " + p.Detail
	}
	return fmt.Sprintf("panic in %s: %s", p.Where, value)
}

// Unwrap returns the panic's value as an error.
func (p *Panic) Unwrap() error { return p.Cause }

// ForCaller returns err, or a [callerr.Panic] if err wraps a [Panic].
func ForCaller(err error) error {
	if p, ok := errors.AsType[*Panic](err); ok {
		return &callerr.Panic{Text: p.Where + " has panicked, and the member's log has the cause", Cause: err}
	}
	return err
}

// Failed returns the error for calls to a member that has failed with fault.
func Failed(fault error) error { return fmt.Errorf("%w: %w", raft.ErrFailed, ForCaller(fault)) }

// locatePanic returns the error for a panic of the state machine. The error names the entry, or else the batch, that
// caused the panic. Call it from the deferred function that recovers the panic, so that it can capture the stack.
func (a *Applier) locatePanic(panicked any) *Panic {
	at, detail, argument := a.at, "", ""
	if a.batchEnd > a.at {
		detail = fmt.Sprintf("that entry begins a batch, and the cause may be any entry up to index %d", a.batchEnd)
	}
	if a.typed != nil {
		if index, name, arg := a.typed.RunningCommand(); index != 0 {
			at, detail, argument = index, fmt.Sprintf("the command is %q", name), arg
		}
	}
	p := Recovered(fmt.Sprintf("the state machine at index %d", at), panicked)
	p.Detail, p.Argument = detail, argument
	return p
}
