package main

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/backup"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

func (t *tool) onlineCommands() []*cobra.Command {
	all := []*cobra.Command{
		t.membersCommand(), t.topCommand(),
		t.editsMembers(t.addCommand()), t.editsMembers(t.removeCommand()),
		t.changeCommand("promote ID...", "Promote learners to voters", "promote"),
		t.changeCommand("demote ID...", "Demote voters to learners", "demote"),
		t.changeCommand("move ID=HOST:PORT...", "Change the addresses of members", "addr"),
		t.transferCommand(), t.snapshotCommand(), backup.Command(t.Output, &t.Client), backup.RestoreCommand(t.Output, &t.Client),
		t.releaseCommand(), t.verifyCommand(), t.groupsCommand(),
		t.rebalanceCommand(), t.drainCommand(), t.moveReplicaCommand(), t.replicateCommand(),
		t.deleteGroupCommand(), t.bootstrapCommand(), t.debugCommand(),
	}
	all = append(all, t.clusterCommands()...)
	var flags cli.ClientFlags
	for _, c := range all {
		c.GroupID = online
		flags.AddTo(c)
		do := c.RunE
		c.RunE = func(c *cobra.Command, args []string) error {
			client, err := flags.Prepare(c)
			if err != nil {
				return err
			}
			t.Client = *client
			return do(c, args)
		}
	}
	return all
}

func (t *tool) changeCommand(use, short, parameter string) *cobra.Command {
	return t.editsMembers(cli.Limited(&t.Client, &cobra.Command{Use: use, Short: short,
		Args: cobra.MinimumNArgs(1),
		RunE: cli.Action(func(ctx context.Context, args []string) error {
			return t.changeMembers(ctx, url.Values{parameter: args})
		})}))
}

func (t *tool) addCommand() *cobra.Command {
	var learner, witness bool
	var removed []string
	c := &cobra.Command{Use: "add ID=HOST:PORT...", Short: "Add members, or replace some",
		Long: `Start the new members first, with empty directories and BootstrapNever. Give them the present members
as Peers. The command returns when they have caught up and are members. With --remove,
others leave in the same step.

An autopilot keeps an odd number of voters, at most its --voters, so it soon demotes one of four.
To replace a voter, use --remove.

A witness votes and keeps the log, but has no state. Start it as a witness, too. A group has at most
one among its voters, beside two full voters or more, so replace it with --remove.`,
		Example: `  raftctl add n4=10.0.0.4:7000 --remove n3
  raftctl add --witness w2=10.0.0.5:7000 --remove w1`,
		Args: cobra.MinimumNArgs(1),
		RunE: cli.Action(func(ctx context.Context, args []string) error {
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
	return cli.Limited(&t.Client, c)
}

func (t *tool) removeCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "remove ID...", Short: "Remove members", Args: cobra.MinimumNArgs(1),
		RunE: cli.Action(func(ctx context.Context, args []string) error {
			if yes {
				return t.changeMembers(ctx, url.Values{"remove": args})
			}
			g, err := t.Look(ctx)
			if err != nil {
				return err
			}
			members := g.Best().Names()
			args = cli.Items(args...)
			for _, id := range args {
				if g.Best().MemberWith(raft.PeerID(id)).ID == "" {
					return cli.Failed(fmt.Errorf("%s is not a member. Members: %s", id, members), "")
				}
			}
			if err := checkRemoval(g.Best(), args); err != nil {
				return cli.Failed(err, "correct the command")
			}
			return t.Planned("remove " + strings.Join(args, ", ") + " from the members " + members)
		})}
	return cli.YesFlag(cli.Limited(&t.Client, c), &yes)
}

func (t *tool) transferCommand() *cobra.Command {
	return cli.Limited(&t.Client, &cobra.Command{Use: "transfer [ID]", Args: cobra.MaximumNArgs(1),
		Short: "Transfer leadership to a voter, by default to the most suitable one",
		RunE: cli.Action(func(ctx context.Context, args []string) error {
			var to raft.PeerID
			if len(args) > 0 {
				to = raft.PeerID(strings.TrimSpace(args[0]))
			}
			leader, raw, err := t.Transfer(ctx, to)
			if err != nil {
				return err
			}
			return t.Print(raw, "done. The leader is "+string(leader))
		})})
}

func (t *tool) snapshotCommand() *cobra.Command {
	return cli.Limited(&t.Client, &cobra.Command{Use: "snapshot", Args: cobra.NoArgs,
		Short: "Take a snapshot on the first full member that answers",
		RunE: cli.Action(func(ctx context.Context, _ []string) error {
			s, raw, err := t.Snapshot(ctx)
			if err != nil {
				return err
			}
			if s == nil {
				return t.Print(raw, "nothing was applied yet, so there is no snapshot")
			}
			return t.Print(raw, fmt.Sprintf("done. The snapshot covers the entries up to %d, and has "+
				"%d bytes", s.Index, s.Bytes))
		})})
}

func (t *tool) bootstrapCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "bootstrap", Short: "Bootstrap a new group, once, on machines with an autopilot",
		Args: cobra.NoArgs, Annotations: map[string]string{cli.AllGroups: "true"},
		Long: `Machines with an autopilot and BootstrapNever wait for their group, and never bootstrap one
by themselves. This command has them do so. Name the addresses of all machines: it does nothing if
one of them knows of a group, and fails if one does not answer.

For the processes of a new cluster, it bootstraps the directory.`,
		RunE: cli.Action(func(ctx context.Context, _ []string) error {
			switch s, existed, err := t.Bootstrap(ctx); {
			case err != nil:
				return err
			case existed:
				return t.Print(s, "nothing to do: the group exists. Members: "+s.Names())
			case len(s.Members) == 0:
				return t.Print(s, "done. There is a group, and "+string(s.ID)+" is joining it")
			default:
				return t.Print(s, "done. Members: "+s.Names())
			}
		}),
	}
	return cli.LimitedTo(&t.Client, c, remote.BootstrapTime, "1m")
}
