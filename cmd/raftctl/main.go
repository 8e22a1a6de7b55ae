// Command raftctl operates the members of a group. Online it talks to the HTTP endpoints of package
// admin; the commands below "dir" work on the data directory of a member that does not run, and
// those below "cert" make certificates.
//
// This package assembles the commands, and implements the smaller ones. Below internal, package report formats the members'
// health, backup takes and restores backups, stopped has the commands below "dir", and cli has the flags, the output and the
// errors. The client is internal/operate/remote, which also carries out the calls of admin.Client.
package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/backup"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/stopped"
	"github.com/jraft-go/jraft/internal/operate/remote"
)

const help = `raftctl operates the members of a Raft group.

The commands below "dir" work on the data directory of a member that does not run, and those below
"cert" make certificates. All others talk to running members, at the addresses where their services
have mounted admin.Handler.

Processes that run many groups mount admin.HostHandler. There, --group names one group. Without it,
members, top, groups, verify, backup, restore and the commands below "dir" work on all groups.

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
  4  data is damaged or missing; but restore exits with 1 if the backup is damaged`

func main() {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	// A closed terminal must not leave an unfinished file behind. Under nohup, a hangup must stay ignored.
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(context.Background(), signals...)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// tool has what the commands for running members share.
type tool struct {
	*cli.Output
	remote.Client
}

// run executes raftctl with the given arguments, and returns the exit code.
func run(ctx context.Context, args []string, out, messages io.Writer) int {
	t := &tool{Output: &cli.Output{Out: out, Messages: messages, Interactive: cli.IsTerminal(messages)}}
	root := &cobra.Command{
		Use: "raftctl", Short: "Operate the members of a Raft group", Long: help,
		SilenceUsage: true, SilenceErrors: true, Version: version(), PersistentPreRunE: refuseEmpty,
	}
	root.SetUsageFunc(withPlainSwitches(root.UsageFunc()))
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(messages)
	root.PersistentFlags().BoolVar(&t.JSON, "json", false, "print JSON, errors included")
	root.AddGroup(&cobra.Group{ID: online, Title: "Running members:"},
		&cobra.Group{ID: offline, Title: "On this machine:"})
	root.AddCommand(t.onlineCommands()...)
	dir := stopped.Command(t.Output)
	dir.GroupID = offline
	root.AddCommand(dir, t.certCommand())
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		if c.HasSubCommands() {
			refuseUnknown(c)
		}
	}

	err := backup.TakeDeferredFailure()
	if err == nil {
		err = root.ExecuteContext(ctx)
	}
	if err == nil {
		return 0
	}
	var f *cli.Failure
	if !errors.As(err, &f) { // cobra did not understand the command line
		f = &cli.Failure{Text: err.Error(), Changed: "no", Next: "see raftctl --help", Code: cli.ExitUsage}
	}
	cli.PrintFailure(messages, f, t.JSON)
	return f.Code
}

const (
	online  = "online"
	offline = "offline"
)

// withPlainSwitches makes the help show a switch as --json. Package pflag appends "[=true|false]" if the flag's value has the
// method IsBoolFlag, so this function hides that method.
func withPlainSwitches(usage func(*cobra.Command) error) func(*cobra.Command) error {
	return func(c *cobra.Command) error {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = struct{ pflag.Value }{f.Value}
			}
		})
		return usage(c)
	}
}
