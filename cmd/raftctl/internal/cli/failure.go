package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/remote"
)

// The exit codes. Scripts depend on them.
const (
	ExitFailed  = remote.ExitFailed
	ExitUsage   = 2
	ExitUnknown = remote.ExitUnknown
	ExitDamage  = 4
)

// Failure is the error of a command, also of one that talks to no member.
type Failure = remote.Failure

// Failed returns the error for a command that has failed without changing anything. next tells the user what to do.
func Failed(err error, next string) error { return remote.Failed(err, next) }

// InContext converts err to a failure with err's full message; see [remote.InContext].
func InContext(err error) *Failure { return remote.InContext(err) }

// PrintFailure writes a failure and its advice to w. In JSON it is an [adminjson.Failure].
func PrintFailure(w io.Writer, f *Failure, asJSON bool) {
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
