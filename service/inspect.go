package service

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/service/internal/inspect"
)

// arguments returns the words of the command line that follow the flags.
func (c *Config) arguments() []string {
	if c.commandLine == nil || !c.commandLine.set.Parsed() {
		return os.Args[min(1, len(os.Args)):]
	}
	return c.commandLine.rest()
}

// inspects reports whether the command line selects the "inspect" subcommand.
func (c *Config) inspects() bool { return inspect.IsCommand(c.arguments()) }

// inspect runs the "inspect" subcommand, even if the settings in c are invalid. It uses m only if m is from package
// typed, because other state machines might modify files.
func (c *Config) inspect(ctx context.Context, m fsm.StateMachine, readGroupList func(path string) *inspect.GroupList) error {
	p := inspect.Program{Version: c.Node.Version, ReadGroupList: readGroupList, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	p.Machine, _ = m.(bridge.Machine)
	p.State = c.stateStorage()
	if p.State != nil {
		var release func()
		ctx, release = catchSignals(ctx)
		defer release()
	}
	return p.Run(ctx, c.arguments())
}

// catchSignals keeps signals from killing the process before it has removed its temporary files. The first interrupt
// ends the context, and the second one the process.
func catchSignals(ctx context.Context) (_ context.Context, release func()) {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	// Under nohup, a hangup must stay ignored.
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	ctx, stop := signal.NotifyContext(ctx, signals...)
	context.AfterFunc(ctx, stop)
	// Make a write to a closed pipe, as with "| head", return an error.
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	return ctx, func() {
		stop()
		signal.Stop(pipes)
	}
}
