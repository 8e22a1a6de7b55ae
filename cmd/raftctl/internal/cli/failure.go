package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
)

// The exit codes. Scripts depend on them.
const (
	ExitFailed  = 1
	ExitUsage   = 2
	ExitUnknown = 3
	ExitDamage  = 4
)

// Failure is an error as users see it. In JSON it is an [adminjson.Failure].
type Failure struct {
	Text string
	// Changed says whether the failed command has changed anything: "no", "yes" or "maybe".
	Changed string
	Next    string
	Code    int
	// Local is true if the failure is specific to the address that was tried, so the request may succeed at another
	// address.
	Local bool
	// Absent is true if the contacted process does not have the group.
	Absent bool
	// Starting is true if one of the members that have refused a request belongs to a group, but does not run yet.
	Starting bool
	// Partly is true if only a part of the change was made. The error's text says which part.
	Partly bool
}

// Error implements error.
func (f *Failure) Error() string { return f.Text }

// Print writes the failure and its advice to w.
func (f *Failure) Print(w io.Writer, asJSON bool) {
	if asJSON {
		// Marshal can't fail, because the struct contains only strings.
		text, _ := json.Marshal(adminjson.Failure{Error: f.Text, Changed: f.Changed, Next: f.Next})
		fmt.Fprintln(w, Printable(string(text)))
		return
	}
	fmt.Fprintln(w, "raftctl:", Printable(f.Text))
	switch {
	case f.Partly:
	case f.Changed == "yes":
		fmt.Fprintln(w, "The change was made nevertheless.")
	case f.Changed == "maybe":
		fmt.Fprintln(w, "It is not known whether anything was changed.")
	}
	if f.Next != "" {
		fmt.Fprintln(w, "What to do:", Printable(f.Next))
	}
}

// Failed returns the error for a command that has failed without changing anything. next tells the user what to do.
func Failed(err error, next string) error {
	return &Failure{Text: err.Error(), Changed: "no", Next: next, Code: ExitFailed}
}

// Action adapts f to cobra. It wraps errors in a failure, so that they are not reported as usage errors.
func Action(f func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		err := f(c.Context(), args)
		var known *Failure
		if err != nil && !errors.As(err, &known) {
			err = Failed(err, "")
		}
		return err
	}
}

// InContext converts err to a *failure with err's full message. It keeps the exit code and other fields of any *failure
// that err wraps.
func InContext(err error) *Failure {
	out := Failure{Changed: "no", Code: ExitFailed}
	if f, ok := errors.AsType[*Failure](err); ok {
		out = *f
	}
	out.Text = err.Error()
	return &out
}
