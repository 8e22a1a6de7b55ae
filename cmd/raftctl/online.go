package main

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/raft"
)

func (t *tool) onlineCommands() []*cobra.Command {
	all := []*cobra.Command{
		t.membersCommand(), t.topCommand(),
		t.editsMembers(t.addCommand()), t.editsMembers(t.removeCommand()),
		t.changeCommand("promote ID...", "Promote learners to voters", "promote"),
		t.changeCommand("demote ID...", "Demote voters to learners", "demote"),
		t.changeCommand("move ID=HOST:PORT...", "Change the addresses of members", "addr"),
		t.transferCommand(), t.snapshotCommand(), backupCommand(t.output, &t.client), restoreCommand(t.output, &t.client),
		t.releaseCommand(), t.verifyCommand(), t.groupsCommand(),
		t.rebalanceCommand(), t.drainCommand(), t.moveReplicaCommand(), t.replicateCommand(),
		t.deleteGroupCommand(), t.bootstrapCommand(), t.debugCommand(),
	}
	all = append(all, t.clusterCommands()...)
	for _, c := range all {
		c.GroupID = online
		t.client.flags(c)
		do := c.RunE
		c.RunE = func(c *cobra.Command, args []string) error {
			if err := t.prepare(c); err != nil {
				return err
			}
			return do(c, args)
		}
	}
	return all
}

// limited adds the flag --timeout to a command, and enforces it.
func (c *client) limited(cmd *cobra.Command) *cobra.Command {
	return c.limitedTo(cmd, defaultTimeout, "1h")
}

// limitedTo is like [client.limited] with another default, which the help shows as the given text.
func (c *client) limitedTo(cmd *cobra.Command, byDefault time.Duration, shown string) *cobra.Command {
	cmd.Flags().DurationVar(&c.timeout, "timeout", 0, "give up after this time (default "+shown+")")
	do := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if c.timeout < 0 {
			return fmt.Errorf("--timeout is %v, need a positive time", c.timeout)
		}
		c.timeout = cmp.Or(c.timeout, byDefault)
		ctx, cancel := c.limit(cmd.Context())
		defer cancel()
		cmd.SetContext(ctx)
		return do(cmd, args)
	}
	return cmd
}

func (t *tool) changeCommand(use, short, parameter string) *cobra.Command {
	return t.editsMembers(t.limited(&cobra.Command{Use: use, Short: short,
		Args: cobra.MinimumNArgs(1),
		RunE: action(func(ctx context.Context, args []string) error {
			return t.changeMembers(ctx, url.Values{parameter: args})
		})}))
}

func (t *tool) addCommand() *cobra.Command {
	var learner, witness bool
	var removed []string
	c := &cobra.Command{Use: "add ID=HOST:PORT...", Short: "Add members, or replace some",
		Long: `Start the new members first, with empty directories and without Peers. The command returns when
they have caught up and are members. With --remove, others leave in the same step.

An autopilot keeps an odd number of voters, at most its --voters, so it soon demotes one of four.
To replace a voter, use --remove.

A witness votes and keeps the log, but has no state. Start it as a witness, too. A group has at most
one among its voters, beside two full voters or more, so replace it with --remove.`,
		Example: `  raftctl add n4=10.0.0.4:7000 --remove n3
  raftctl add --witness w2=10.0.0.5:7000 --remove w1`,
		Args: cobra.MinimumNArgs(1),
		RunE: action(func(ctx context.Context, args []string) error {
			change := url.Values{"add": args}
			if learner {
				change = url.Values{"learner": args}
			}
			if witness {
				change["witness"] = args
			}
			if len(removed) > 0 {
				change["remove"] = removed
			}
			return t.changeMembers(ctx, change)
		})}
	c.Flags().BoolVar(&learner, "learner", false, "without a vote")
	c.Flags().BoolVar(&witness, "witness", false, "add the member as a witness, which keeps the log and no state")
	c.Flags().StringArrayVar(&removed, "remove", nil, "the `id` of a member to remove in the same change")
	return t.limited(c)
}

// yesFlag adds the flag without which a command only says what it would do.
func yesFlag(c *cobra.Command, yes *bool) *cobra.Command {
	c.Flags().BoolVar(yes, "yes", false, "make the change; without this flag, only print what would happen")
	return c
}

// plan is the JSON of a command that did nothing, because it was called without --yes.
type plan struct {
	Changed bool   `json:"changed"`
	Would   string `json:"would"`
}

func (o *output) planned(would string) error {
	return o.print(plan{Would: would}, "This would "+would+
		".\nNothing was changed. To do it, repeat the command with --yes.")
}

func (t *tool) removeCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "remove ID...", Short: "Remove members", Args: cobra.MinimumNArgs(1),
		RunE: action(func(ctx context.Context, args []string) error {
			if yes {
				return t.changeMembers(ctx, url.Values{"remove": args})
			}
			g, err := t.look(ctx)
			if err != nil {
				return err
			}
			members := g.best().names()
			args = items(args...)
			for _, id := range args {
				if g.best().memberWith(raft.PeerID(id)).ID == "" {
					return failed(fmt.Errorf("%s is not a member. Members: %s", id, members), "")
				}
			}
			if err := checkRemoval(g.best(), args); err != nil {
				return failed(err, "correct the command")
			}
			return t.planned("remove " + strings.Join(args, ", ") + " from the members " + members)
		})}
	return yesFlag(t.limited(c), &yes)
}

func (t *tool) transferCommand() *cobra.Command {
	return t.limited(&cobra.Command{Use: "transfer [ID]", Args: cobra.MaximumNArgs(1),
		Short: "Transfer leadership to a voter, by default to the most suitable one",
		RunE: action(func(ctx context.Context, args []string) error {
			r, to := request{path: "/transfer", parameters: url.Values{}}, ""
			if len(args) > 0 {
				to = strings.TrimSpace(args[0])
				r.parameters.Set("to", to)
			}
			s, raw, err := call(ctx, &t.client, r, func(s status) bool {
				return s.Leader != "" && (to == "" || string(s.Leader) == to)
			})
			if err != nil {
				return err
			}
			return t.print(raw, "done. The leader is "+string(s.Leader))
		})})
}

func (t *tool) snapshotCommand() *cobra.Command {
	return t.limited(&cobra.Command{Use: "snapshot", Args: cobra.NoArgs,
		Short: "Take a snapshot on the first full member that answers",
		RunE: action(func(ctx context.Context, _ []string) error {
			s, raw, err := call(ctx, &t.client, request{path: "/snapshot", harmless: true},
				func(s *adminjson.Snapshot) bool { return s == nil || s.Index > 0 })
			if err != nil {
				return err
			}
			if s == nil {
				return t.print(raw, "nothing was applied yet, so there is no snapshot")
			}
			return t.print(raw, fmt.Sprintf("done. The snapshot covers the entries up to %d, and has "+
				"%d bytes", s.Index, s.Bytes))
		})})
}
