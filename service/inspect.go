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

// inspect runs the "inspect" subcommand. It needs only the program's version from c, so it works even if the other
// settings are invalid. It ignores m unless m comes from package typed, because running any other state machine might
// touch that machine's own files.
func (c *Config) inspect(ctx context.Context, m fsm.StateMachine) error {
	p := inspect.Program{Version: c.Node.Version, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	p.Machine, _ = m.(bridge.Printable)
	return p.Run(ctx, c.arguments())
}
