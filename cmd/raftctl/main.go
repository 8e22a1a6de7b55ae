// Command raftctl operates the members of a group. Online it talks to the HTTP endpoints of package
// admin; the commands below "dir" work on the data directory of a member that does not run, and
// those below "cert" make certificates.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
)

const help = `raftctl operates the members of a Raft group.

The commands below "dir" work on the data directory of a member that does not run, and those below
"cert" make certificates. All others talk to running members, at the addresses where their services
have mounted admin.Handler.

Processes that run many groups mount admin.HostHandler. There, --group names one group. Without it,
members, top, groups, backup, restore and the commands below "dir" work on all groups.

The processes of a cluster mount admin.ClusterHandler. There, the address of any one is enough, and
--group takes a group's name.

Environment, for running members:
  RAFTCTL_ADDR    their addresses, as in http://10.0.0.1:8080/raft; several with commas, and
                  https:// with TLS. One is enough if the members have the label admin-url, as
                  with package service
  RAFTCTL_CA      for HTTPS, the file of the authorities to trust, such as a member's ca.crt
  RAFTCTL_HEADER  the header with the password or token, if the service wants one, as in
                  "Authorization: Bearer SECRET", or for HTTP Basic authentication
                  "Authorization: Basic $(printf USER:PASSWORD | base64)"

Exit codes:
  0  done
  1  failed, and nothing was changed
  2  wrong usage
  3  failed, and something may have been changed
  4  data is damaged or missing`

// The exit codes. Scripts depend on them.
const (
	exitFailed  = 1
	exitUsage   = 2
	exitUnknown = 3
	exitDamage  = 4
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// tool has what the commands for running members share.
type tool struct {
	*output
	client
}

// output is where a command prints.
type output struct {
	// out receives the result.
	out io.Writer
	// messages receives warnings, progress and errors.
	messages io.Writer
	// interactive is true if progress and error messages go to a terminal.
	interactive bool
	json        bool
}

// run executes raftctl with the given arguments, and returns the exit code.
func run(ctx context.Context, args []string, out, messages io.Writer) int {
	t := &tool{output: &output{out: out, messages: messages, interactive: isTerminal(messages)}}
	root := &cobra.Command{
		Use: "raftctl", Short: "Operate the members of a Raft group", Long: help,
		SilenceUsage: true, SilenceErrors: true, Version: version(), PersistentPreRunE: refuseEmpty,
	}
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(messages)
	root.PersistentFlags().BoolVar(&t.json, "json", false, "print JSON, errors included")
	root.AddGroup(&cobra.Group{ID: online, Title: "Running members:"},
		&cobra.Group{ID: offline, Title: "On this machine:"})
	root.AddCommand(t.onlineCommands()...)
	dir := dirCommand(t.output)
	dir.GroupID = offline
	root.AddCommand(dir, t.certCommand())
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		if c.HasSubCommands() {
			refuseUnknown(c)
		}
	}

	err := takeDeferredFailure()
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	if err == nil {
		return 0
	}
	var f *failure
	if !errors.As(err, &f) { // cobra did not understand the command line
		f = &failure{Text: err.Error(), Changed: "no", Next: "see raftctl --help", code: exitUsage}
	}
	f.print(messages, t.json)
	return f.code
}

const (
	online  = "online"
	offline = "offline"
)

// failure is an error as users see it. In JSON it is an [adminjson.Failure].
type failure struct {
	Text string
	// Changed says whether the failed command has changed anything: "no", "yes" or "maybe".
	Changed string
	Next    string
	code    int
	// local is true if the failure is specific to the address that was tried, so the request may succeed at another
	// address.
	local bool
	// absent is true if the contacted process does not have the group.
	absent bool
	// starting is true if one of the members that have refused a request belongs to a group, but does not run yet.
	starting bool
	// partly is true if only a part of the change was made. The error's text says which part.
	partly bool
}

// Error implements error.
func (f *failure) Error() string { return f.Text }

func (f *failure) print(w io.Writer, asJSON bool) {
	if asJSON {
		// Marshal can't fail, because the struct contains only strings.
		text, _ := json.Marshal(adminjson.Failure{Error: f.Text, Changed: f.Changed, Next: f.Next})
		fmt.Fprintln(w, printable(string(text)))
		return
	}
	fmt.Fprintln(w, "raftctl:", printable(f.Text))
	switch {
	case f.partly:
	case f.Changed == "yes":
		fmt.Fprintln(w, "The change was made nevertheless.")
	case f.Changed == "maybe":
		fmt.Fprintln(w, "It is not known whether anything was changed.")
	}
	if f.Next != "" {
		fmt.Fprintln(w, "What to do:", printable(f.Next))
	}
}

// failed returns the error for a command that has failed without changing anything. next tells the user what to do.
func failed(err error, next string) error {
	return &failure{Text: err.Error(), Changed: "no", Next: next, code: exitFailed}
}

// action adapts f to cobra. It wraps errors in a failure, so that they are not reported as usage errors.
func action(f func(ctx context.Context, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		err := f(c.Context(), args)
		var known *failure
		if err != nil && !errors.As(err, &known) {
			err = failed(err, "")
		}
		return err
	}
}

// print writes v as JSON if --json is set, and otherwise writes the given text.
func (o *output) print(v any, text string) error {
	if o.json {
		var b strings.Builder
		e := json.NewEncoder(&b)
		e.SetIndent("", "  ")
		e.SetEscapeHTML(false)
		if err := e.Encode(v); err != nil {
			return err
		}
		text = strings.TrimSuffix(b.String(), "\n")
	}
	_, err := fmt.Fprintln(o.out, printable(text))
	return err
}
