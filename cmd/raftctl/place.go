package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/duration"
	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/placement"
	"github.com/jraft-go/jraft/raft"
)

const placementHelp = `

Name the addresses of all processes, or of one if they are a cluster. The command may be
interrupted at any point, and repeated.`

// planner computes the steps, such as replica moves and leadership transfers, that a raftctl command will execute.
type planner func(ctx context.Context, c placement.Cluster, args []string) (placement.Plan, error)

func (t *tool) rebalanceCommand() *cobra.Command {
	var leaders bool
	c := &cobra.Command{Use: "rebalance", Args: cobra.NoArgs,
		Short: "Spread the replicas and leaders of all groups evenly over Hosts",
		Long: `Voters are spread over the zones. A new process gets its share, one that has lost its disk
gets its replicas back, one with a new address is found again, and what interrupted moves have left
is cleaned up. A drained process whose address is named takes replicas again.` + placementHelp}
	c.Flags().BoolVar(&leaders, "leaders", false, "only transfer leadership, and copy no data")
	return t.placing(c, refuseInCluster,
		func(ctx context.Context, c placement.Cluster, _ []string) (placement.Plan, error) {
			if leaders {
				return c.RebalanceLeaders(ctx)
			}
			return c.Rebalance(ctx)
		})
}

func (t *tool) drainCommand() *cobra.Command {
	var leaders, retire bool
	c := &cobra.Command{Use: "drain ID", Args: cobra.ExactArgs(1),
		Short: "Move all replicas off a Host",
		Long: `The process may be down. It takes no replicas from then on, until a rebalance
names its address; in a cluster, until undrain or until it starts with an empty directory. There
--leaders lasts as long.

In a cluster, retire a silent process only if it has stopped. If it is only cut off, it may go on
acknowledging writes for a group that you delete or restore, which the cluster will never serve.` + placementHelp}
	c.Flags().BoolVar(&leaders, "leaders", false, "only transfer leadership, and copy no data")
	c.Flags().BoolVar(&retire, "retire", false, "drain permanently: this process never takes replicas again")
	c.MarkFlagsMutuallyExclusive("leaders", "retire")
	inCluster := func(ctx context.Context, c *remote.ClusterClient, args []string, yes bool) error {
		return t.drainProcess(ctx, c, raft.PeerID(args[0]), leaders, retire, yes)
	}
	return t.placing(c, inCluster,
		func(ctx context.Context, c placement.Cluster, args []string) (placement.Plan, error) {
			if leaders {
				return c.DrainLeaders(ctx, raft.PeerID(args[0]))
			}
			if retire {
				return c.Retire(ctx, raft.PeerID(args[0]))
			}
			return c.Drain(ctx, raft.PeerID(args[0]))
		})
}

func (t *tool) moveReplicaCommand() *cobra.Command {
	c := &cobra.Command{Use: "move-replica GROUP FROM TO", Args: cobra.ExactArgs(3),
		Short: "Move one replica of a group to another Host",
		Long: `The new replica catches up before it replaces the old one, whose data is deleted
last.` + placementHelp}
	return t.placing(c, refuseInCluster,
		func(ctx context.Context, c placement.Cluster, args []string) (placement.Plan, error) {
			return c.Move(ctx, raft.GroupID(args[0]), raft.PeerID(args[1]), raft.PeerID(args[2]))
		})
}

func (t *tool) replicateCommand() *cobra.Command {
	var voters int
	c := &cobra.Command{Use: "replicate VOTERS",
		Short: "Add voters to every group of Hosts that has fewer than the given number",
		Long:  "Use it after dir recover, or to go from three voters to five." + placementHelp,
		Args: func(_ *cobra.Command, args []string) (err error) {
			if voters, err = strconv.Atoi(strings.Join(args, " ")); err != nil {
				return errors.New("need one argument, the number of voters")
			}
			return nil
		}}
	return t.placing(c, refuseInCluster,
		func(ctx context.Context, c placement.Cluster, _ []string) (placement.Plan, error) {
			return c.Replicate(ctx, voters)
		})
}

func (t *tool) deleteGroupCommand() *cobra.Command {
	c := &cobra.Command{Use: "delete-group GROUP", Args: cobra.ExactArgs(1),
		Short: "Delete a group of Hosts for good, with all its data",
		Long: `This can't be undone: take a backup first. It ends all replicas, also on processes that are
down or not named. The name can be used again, for a new and empty group.

It refuses a group with events that are not delivered, unless you add --discard-events. A cluster
first gives the deliveries a minute to finish.` + placementHelp}
	var discard bool
	c.Flags().BoolVar(&discard, "discard-events", false, "discard the events that the group has not delivered yet")
	return t.placing(c,
		func(ctx context.Context, c *remote.ClusterClient, args []string, yes bool) error {
			return t.deleteNamed(ctx, c, args, discard, yes)
		},
		func(ctx context.Context, c placement.Cluster, args []string) (placement.Plan, error) {
			if !discard {
				if err := t.checkDelivered(ctx, raft.GroupID(args[0])); err != nil {
					return placement.Plan{}, err
				}
			}
			return c.DeleteGroup(ctx, raft.GroupID(args[0]))
		})
}

// placed is the --json output of a command that moves replicas or leaders between processes.
type placed struct {
	Changed bool `json:"changed"`
	placement.Plan
}

// placing sets up c as a command that moves replicas or leaders. The command prints the plan from makePlan, and
// executes it if --yes is given. On servers that use package cluster, it calls inCluster instead.
func (t *tool) placing(c *cobra.Command, inCluster clusterAction, makePlan planner) *cobra.Command {
	var yes bool
	var parallel int
	var patience time.Duration
	c.Flags().Var(duration.Flag(&patience, 30*time.Second), "patience",
		"how long a step may go without progress, as while a snapshot is saved or restored")
	c.Flags().IntVar(&parallel, "parallel", 4, "how many groups are changed at a time")
	// Define the unsupported flag --group, only to reject it with a helpful error.
	c.Flags().String("group", "", "")
	c.Flags().Lookup("group").Hidden = true
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if c.Flags().Changed("group") {
			return errors.New("--group does not apply: for one group, use move-replica GROUP FROM TO, " +
				"or delete-group GROUP")
		}
		if parallel < 1 {
			return fmt.Errorf("--parallel is %d, need at least 1", parallel)
		}
		if patience <= 0 {
			return fmt.Errorf("--patience is %v, need a positive time", patience)
		}
		return nil
	}
	c.RunE = cli.Action(func(ctx context.Context, args []string) error {
		if found := t.FindCluster(ctx); found != nil {
			return inCluster(ctx, found, args, yes)
		}
		cluster := placement.Cluster{Parallel: parallel, Patience: patience}
		cluster.Addrs, cluster.Client = t.ForPlacement()
		plan, err := makePlan(ctx, cluster, args)
		switch {
		case err != nil:
			return t.whyNoPlan(ctx, err)
		case len(plan.Steps)+len(plan.Skipped) == 0:
			return t.Print(placed{Plan: plan}, describePlan(plan, false)+"There is nothing to do.")
		case !yes && len(plan.Steps) == 0:
			return t.Print(placed{Plan: plan}, describePlan(plan, false)+
				"Nothing can be done until the reasons above are removed.")
		case !yes:
			return t.Print(placed{Plan: plan}, describePlan(plan, true)+
				"Nothing was changed. To do it, repeat the command with --yes.")
		}
		if err := t.runPlan(ctx, cluster, &plan); err != nil {
			return err
		}
		return t.Print(placed{true, plan}, describePlan(plan, false)+"done.")
	})
	return cli.YesFlag(cli.Limited(&t.Client, c), &yes)
}

// whyNoPlan replaces the planning error err with advice if the command was mistakenly used on single-group processes.
func (t *tool) whyNoPlan(ctx context.Context, err error) error {
	if _, hostsErr := t.LookAtHosts(ctx); hostsErr == nil {
		return err
	}
	if _, groupErr := t.Look(ctx); groupErr != nil {
		return err
	}
	return cli.Failed(errors.New("this command is for processes with many groups, and these run one"),
		"raftctl transfer moves its leadership, and raftctl add and remove change its members")
}

// runPlan runs a plan, and updates it to the steps actually taken. It shows progress in a single line on a terminal,
// and otherwise in one line per step.
func (t *tool) runPlan(ctx context.Context, c placement.Cluster, plan *placement.Plan) error {
	var line atomic.Pointer[string]
	line.Store(new(string))
	var done []placement.Step
	begun := false
	stop := t.ShowProgress(ctx, func(context.Context) string { return *line.Load() })
	err := c.Run(ctx, *plan, func(p placement.Progress) {
		begun = true
		if p.Phase == "" && p.Err == nil {
			done = append(done, p.Step)
		}
		count := fmt.Sprintf("[%d/%d]", p.Ended, p.Total)
		switch {
		case p.Phase != "":
			line.Store(new(fmt.Sprintf("%s %s: %s", count, p.Step.Group, p.Phase)))
			if strings.HasPrefix(p.Phase, "passing over") && !t.Interactive && !t.JSON {
				fmt.Fprintln(t.Messages, cli.Printable(*line.Load()))
			}
		case t.Interactive || t.JSON:
		case p.Err != nil:
			fmt.Fprintln(t.Messages, count, cli.Printable(p.Step.String()+": "+p.Err.Error()))
		default:
			fmt.Fprintln(t.Messages, count, cli.Printable(p.Step.String()+": done"))
		}
	})
	stop()
	next := "repeat the command, which is safe; without --yes it shows what is left, and why"
	if len(done) == len(plan.Steps) && len(plan.Skipped) > 0 {
		next = "remove the reason first, and then repeat the command; without --yes it lists all " +
			"skipped groups"
	}
	switch {
	case err == nil:
		amend(plan, done)
		return nil
	case len(done) > 0:
		return &cli.Failure{Text: err.Error(), Changed: "yes", Next: next, Code: cli.ExitUnknown, Partly: true}
	case begun:
		return &cli.Failure{Text: err.Error(), Changed: "maybe", Next: next, Code: cli.ExitUnknown}
	}
	return cli.Failed(err, next)
}

// amend updates a plan to show the steps that were actually executed. A step may have moved a replica or leader to a
// different process than planned.
func amend(plan *placement.Plan, done []placement.Step) {
	// taken has the executed steps of each group, in the same order as in the plan.
	taken := map[raft.GroupID][]placement.Step{}
	for _, s := range done {
		taken[s.Group] = append(taken[s.Group], s)
	}
	replicas, leaders := map[raft.PeerID]int{}, map[raft.PeerID]int{}
	for i, planned := range plan.Steps {
		s := taken[planned.Group][0]
		plan.Steps[i], taken[s.Group] = s, taken[s.Group][1:]
		counts := replicas
		if s.Kind == balance.StepTransfer {
			counts = leaders
		} else {
			counts[planned.From]++
			counts[s.From]--
		}
		counts[planned.To]--
		counts[s.To]++
	}
	for i := range plan.Loads {
		l := &plan.Loads[i]
		l.ReplicasAfter, l.LeadersAfter = l.ReplicasAfter+replicas[l.ID], l.LeadersAfter+leaders[l.ID]
	}
}

func describePlan(plan placement.Plan, withSteps bool) string {
	var b strings.Builder
	if withSteps {
		cli.WriteFirst(&b, plan.Steps, placement.Step.String)
	}
	cli.WriteFirst(&b, plan.Skipped, func(s placement.Skip) string {
		return fmt.Sprintf("%s is skipped: %s", s.Group, s.Reason)
	})
	cli.WriteFirst(&b, plan.Unreachable, func(why string) string { return "no answer from " + why })
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "PROCESS\tREPLICAS\tLEADERS")
	change := func(before, after int) string {
		if before == after {
			return fmt.Sprint(before)
		}
		return fmt.Sprint(before, " -> ", after)
	}
	for _, l := range plan.Loads {
		fmt.Fprintf(table, "%s\t%s\t%s\n", l.ID, change(l.Replicas, l.ReplicasAfter),
			change(l.Leaders, l.LeadersAfter))
	}
	_ = table.Flush() // a strings.Builder never fails
	return b.String() + "\n"
}
