package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/report"
	"github.com/jraft-go/jraft/internal/duration"
)

func (t *tool) membersCommand() *cobra.Command {
	var check bool
	var spare uint
	c := &cobra.Command{Use: "members", Short: "Show who is a member, who leads, and what is wrong",
		Aliases: []string{"status"},
		Long: `With --check the exit code says whether a member may be stopped now: 0 if the group commits,
and every member is reachable, caught up and applying. Name the addresses of all members, unless
they have the label admin-url.

A group of one or two voters never has a voter to spare, so waiting would not help. It passes
when all is well, unless you add --spare 1.

For processes that run many groups it shows the processes, and --check says whether one of them may
be stopped: all of the above holds for every group. Name the addresses of all processes.

For a cluster one address is enough. It also shows zones, the directory, and the moves under way.`,
		Args: cobra.NoArgs,
		RunE: cli.Action(func(ctx context.Context, _ []string) error {
			examined, err := t.Examine(ctx)
			if err != nil {
				return err
			}
			result := report.Of(examined)
			err = t.Print(result, result.String())
			if check || spare > 0 {
				err = errors.Join(err, examined.Check(spare))
			}
			return err
		})}
	c.Flags().BoolVar(&check, "check", false,
		"for scripts: exit with 1 unless a member may be stopped")
	c.Flags().UintVar(&spare, "spare", 0, "like --check, and the group must tolerate the failure of "+
		"this many voters")
	return c
}

func (t *tool) topCommand() *cobra.Command {
	var interval time.Duration
	c := &cobra.Command{Use: "top", Short: "Show the members live, until Ctrl-C", Args: cobra.NoArgs,
		Long: `Name the addresses of all members, unless they have the label admin-url. Then each can say
how it is: the leader alone knows only how far the others are.`,
		RunE: cli.Action(func(ctx context.Context, _ []string) error {
			if interval <= 0 {
				return cli.Failed(fmt.Errorf("--interval is %v", interval), "use a positive time, such as 1s")
			}
			return t.watch(ctx, interval)
		})}
	c.Flags().Var(duration.Flag(&interval, time.Second), "interval", "the time between refreshes")
	return c
}

// home clears a terminal, and moves the cursor to the top left corner.
const home = "\x1b[H\x1b[2J"

func (t *tool) watch(ctx context.Context, interval time.Duration) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		examined, err := t.Examine(ctx)
		if ctx.Err() != nil {
			return nil
		}
		result, text := report.Of(examined), ""
		if err != nil {
			text = err.Error()
		} else {
			text = result.String()
		}
		text = time.Now().Format(time.TimeOnly) + "  " + text + "\n"
		if cli.IsTerminal(t.Out) && !t.JSON {
			fmt.Fprint(t.Out, home)
		}
		if err := t.Print(result, text); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}
