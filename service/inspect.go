package service

import (
	"context"
	"os"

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

// inspects reports whether the program was started to print or verify data, and not to run a member.
func (c *Config) inspects() bool { return inspect.IsCommand(c.arguments()) }

// inspect runs the "inspect" subcommand. It uses no setting but the version, so it also works where a member could not
// start. It uses m only if m is a state machine of package typed, because other state machines may have files of their
// own.
func (c *Config) inspect(ctx context.Context, m fsm.StateMachine) error {
	p := inspect.Program{Version: c.Node.Version, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	p.Machine, _ = m.(bridge.Printable)
	return p.Run(ctx, c.arguments())
}
