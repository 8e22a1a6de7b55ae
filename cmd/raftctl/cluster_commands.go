package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/clusterhealth"
	clusterdir "github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// clusterAction is a function that executes a raftctl command against a cluster.
type clusterAction func(ctx context.Context, c *remote.ClusterClient, args []string, yes bool) error

// clusterCommands returns the commands that only a cluster has.
func (t *tool) clusterCommands() []*cobra.Command {
	var yes bool
	command := func(use, short string, args cobra.PositionalArgs, do clusterAction) *cobra.Command {
		return cli.Limited(&t.Client, &cobra.Command{Use: use, Short: short, Args: args,
			Annotations: map[string]string{cli.AllGroups: "true"},
			RunE: cli.Action(func(ctx context.Context, args []string) error {
				c, err := t.NeedCluster(ctx)
				if err != nil {
					return err
				}
				return do(ctx, c, args, yes)
			})})
	}
	var except []string
	adopt := command("adopt [ID...]", "Register the groups of former Hosts in a cluster's directory",
		cobra.ArbitraryArgs, func(ctx context.Context, c *remote.ClusterClient, ids []string, yes bool) error {
			return t.adopt(ctx, c, ids, cli.Items(except...), yes)
		})
	cli.ExceptFlag(adopt, &except)
	return []*cobra.Command{
		command("create-group NAME...", "Create groups in a cluster, unless they exist",
			cobra.MinimumNArgs(1), t.createGroup),
		command("undrain ID", "Let a drained process of a cluster take replicas again",
			cobra.ExactArgs(1), t.undrain),
		command("pause", "Stop a cluster from repairing and balancing itself", cobra.NoArgs,
			t.postChangeAction("pause", "No move begins, not even a repair, until raftctl resume")),
		command("resume", "Let a cluster repair and balance itself again", cobra.NoArgs,
			t.postChangeAction("resume", "The cluster repairs and balances itself")),
		cli.YesFlag(adopt, &yes),
	}
}

// changed is the --json output of a command that modifies a cluster.
type changed struct {
	Changed bool `json:"changed"`
}

func (t *tool) done(text string) error { return t.Print(changed{true}, "done. "+text) }

func (t *tool) postChangeAction(what, result string) clusterAction {
	return func(ctx context.Context, c *remote.ClusterClient, _ []string, _ bool) error {
		if err := c.PostChange(ctx, what, nil); err != nil {
			return err
		}
		return t.done(result)
	}
}

func (t *tool) createGroup(ctx context.Context, c *remote.ClusterClient, args []string, _ bool) error {
	if len(args) > 1 {
		return t.createGroups(ctx, c, args)
	}
	g, err := c.Create(ctx, args[0])
	if err != nil {
		return err
	}
	return t.Print(g, fmt.Sprintf("done. %s runs on %s", g.Name, remote.Join(g.Replicas, ", ")))
}

func (t *tool) createGroups(ctx context.Context, c *remote.ClusterClient, names []string) error {
	for _, name := range names {
		if err := clusterdir.CheckName(name); err != nil {
			return cli.Failed(err, "correct the name")
		}
	}
	var done atomic.Int64
	stop := sync.OnceFunc(t.ShowProgress(ctx, func(context.Context) string {
		return fmt.Sprintf("created %d of %s", done.Load(), cli.CountGroups(len(names)))
	}))
	defer stop()
	var all []adminjson.ClusterGroup
	for i, name := range names {
		g, err := c.Create(ctx, name)
		if err != nil && i == 0 {
			return err
		}
		if err != nil {
			return &cli.Failure{Text: fmt.Sprintf("the first %d of %s exist, but %s has failed: %v", i, cli.CountGroups(len(names)), name, err),
				Changed: "maybe", Code: cli.ExitUnknown, Partly: true, Next: "remove the cause, and repeat the command"}
		}
		all = append(all, g)
		done.Add(1)
	}
	stop()
	return t.Print(map[string][]adminjson.ClusterGroup{"groups": all}, "done. All "+cli.CountGroups(len(all))+" exist")
}

func (t *tool) deleteNamed(ctx context.Context, c *remote.ClusterClient, args []string, discard, yes bool) error {
	if name := clusterdir.RealName(args[0]); !yes && name != args[0] {
		return t.Planned("give up the unfinished restore of " + name + ", if there is one")
	} else if !yes {
		g, err := c.Lookup(ctx, args[0])
		if err != nil {
			return err
		}
		return t.Planned(fmt.Sprintf("delete the group %s for good, with its data on %s", g.Name,
			remote.Join(g.Replicas, ", ")))
	}
	order := url.Values{"name": args}
	if discard {
		order.Set("discard-events", "true")
	}
	if err := c.PostChange(ctx, "delete", order); err != nil {
		return err
	}
	return t.done("The cluster has no group " + args[0])
}

func (t *tool) undrain(ctx context.Context, c *remote.ClusterClient, args []string, _ bool) error {
	if err := c.PostChange(ctx, "undrain", url.Values{"id": args}); err != nil {
		return err
	}
	return t.done(args[0] + " takes replicas and leaders again")
}

// refuseInCluster rejects a command that moves replicas or leaders manually. A cluster places them automatically, and
// would undo the change.
func refuseInCluster(context.Context, *remote.ClusterClient, []string, bool) error {
	return cli.Failed(errors.New("these processes are a cluster, which places replicas and leaders "+
		"itself, and would undo the change"), "raftctl members shows its moves, and why it waits. "+
		"raftctl drain empties a process, and with --leaders keeps the leaders off it")
}

// editsMembers improves the error of a command that changes a group's members. If the target is a multi-group cluster,
// which manages membership itself, the error says which command to use instead.
func (t *tool) editsMembers(c *cobra.Command) *cobra.Command {
	do := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		err := do(c, args)
		if errors.Is(err, remote.ErrHost) && t.FindCluster(c.Root().Context()) != nil {
			return cli.Failed(errors.New("these processes are a cluster, which manages its own membership"),
				"a process joins, or gives its new address, when it starts. To remove one, run "+
					"raftctl drain ID --retire. "+clusterdir.RetireDanger)
		}
		return err
	}
	return c
}

func processOf(v *adminjson.Cluster, id raft.PeerID) (p adminjson.ClusterProcess, others int) {
	for _, q := range v.Processes {
		if q.ID == id {
			p = q
		} else if !q.Drained {
			others++
		}
	}
	return p, others
}

// drainProcess asks the cluster to move all replicas, or only the leaders, off a process, and waits until they have
// moved.
func (t *tool) drainProcess(
	ctx context.Context, c *remote.ClusterClient, id raft.PeerID, leaders, retire, yes bool,
) error {
	if !yes {
		v, err := c.Verdict(ctx)
		p, _ := processOf(&v, id)
		until := "until raftctl undrain"
		switch {
		case err != nil:
			return err
		case p.ID == "":
			return cli.Failed(fmt.Errorf("the directory has no process %q", id), "see raftctl members")
		case leaders:
			return t.Planned(fmt.Sprintf("move all %d leaders off %s, and give it none %s", p.Leaders, id,
				until))
		case retire:
			until = "unless it starts with an empty directory.\n" + clusterdir.RetireDanger
		}
		return t.Planned(fmt.Sprintf("move all %d replicas off %s, and give it none %s", p.Replicas, id,
			until))
	}
	order := url.Values{"id": {string(id)}, "retire": {strconv.FormatBool(retire)}}
	goal := "has no replicas, and no vote in the directory"
	if leaders {
		order.Set("leaders", "true")
		goal = "leads no group"
	}
	if err := c.PostChange(ctx, "drain", order); err != nil {
		return err
	}
	if retire {
		t.warnIfSilent(ctx, c, id)
	}
	if err := t.awaitEmpty(ctx, c, id, leaders); err != nil {
		return &cli.Failure{Text: fmt.Sprintf("%s is marked as drained, but is not empty: %v", id, err),
			Changed: "yes", Code: cli.ExitUnknown, Partly: true,
			Next: "the cluster continues the drain as soon as it can; repeat the command to wait for it"}
	}
	t.warnIfNeeded(ctx, c, id)
	return t.done(string(id) + " " + goal)
}

// warnIfNeeded warns if the process may store data that no other process has, because the operator is likely to erase its disk
// next.
func (t *tool) warnIfNeeded(ctx context.Context, c *remote.ClusterClient, id raft.PeerID) {
	// Ignore the error: this health report is needed only for a warning.
	v, _ := c.Verdict(ctx)
	for _, w := range v.Health.Warnings {
		switch {
		case w.Member == id && (w.Kind == clusterhealth.KindKept || w.Kind == clusterhealth.KindArchiveNeeded):
			fmt.Fprintf(t.Messages, "warning: %s %s\n", id, w.Text)
		case w.Kind == clusterhealth.KindNoWayBack:
			fmt.Fprintf(t.Messages, "warning: %s: %s\n", health.Some(w.Examples, w.Groups), w.Text)
		}
	}
}

// warnIfSilent warns that decommissioning an unreachable process can lose writes. With --yes, the user has seen no
// earlier warning.
func (t *tool) warnIfSilent(ctx context.Context, c *remote.ClusterClient, id raft.PeerID) {
	v, err := c.Verdict(ctx)
	if p, _ := processOf(&v, id); err == nil && p.State != adminjson.Up {
		fmt.Fprintf(t.Messages, "warning: %s does not answer. %s\n", id, clusterdir.RetireDanger)
	}
}

// drainPause is the polling interval while raftctl waits for replicas or leaders to move off a process.
const drainPause = 500 * time.Millisecond

func (t *tool) awaitEmpty(
	ctx context.Context, c *remote.ClusterClient, id raft.PeerID, leaders bool,
) error {
	var line atomic.Pointer[string]
	line.Store(new(string))
	defer t.ShowProgress(ctx, func(context.Context) string { return *line.Load() })()
	for {
		v, err := c.Verdict(ctx)
		p, others := processOf(&v, id)
		votes := slices.Contains(v.Directory.Voters, id) || v.Directory.Leader == ""
		if slices.ContainsFunc(v.Repair.Moves, func(m adminjson.Move) bool { return m.To == id }) {
			// Also count a replica that was already on its way to this process.
			p.Replicas++
		}
		left, what, marked := p.Replicas, "replicas", p.Drained
		if leaders {
			left, what, marked, votes = p.Leaders, "leaders", p.NoLeaders, false
		}
		held := cmp.Or(v.Repair.Obstacle, v.Repair.Waiting)
		switch {
		case err != nil && ctx.Err() == nil:
			return err
		case err != nil:
		case left == 0 && !votes && v.Directory.Quorum:
			return nil
		case p.ID != "" && !marked && v.Directory.Quorum:
			return errors.New("it was undrained, or has started with an empty directory")
		case v.Repair.Paused && left > 0:
			return errors.New("moves are paused until raftctl resume")
		case others < v.Replicas && !leaders:
			return fmt.Errorf("a group needs %d processes, and %d are left: start more", v.Replicas, others)
		case left == 0:
			line.Store(new("the directory has not confirmed that the process is no longer one of its voters"))
		case held != "":
			line.Store(new(fmt.Sprintf("%d %s are left; waiting: %s", left, what, held)))
		default:
			line.Store(new(fmt.Sprintf("%d %s are left", left, what)))
		}
		if !remote.Sleep(ctx, drainPause) {
			return fmt.Errorf("%w, and %s", context.Cause(ctx), *line.Load())
		}
	}
}

// adoptBatch is the maximum number of groups that "raftctl adopt" sends in one request.
const adoptBatch = 2000

func (t *tool) adopt(ctx context.Context, c *remote.ClusterClient, ids, except []string, yes bool) error {
	if len(ids) == 0 {
		list, err := c.Groups(ctx, url.Values{"state": {adminjson.Unlisted}})
		if err != nil {
			return err
		}
		for _, g := range list.Groups {
			ids = append(ids, string(g.Group))
		}
	}
	ids = slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(except, id) })
	if len(ids) == 0 {
		return t.Print(changed{}, "nothing to do: no process that answers has another group that the "+
			"directory lacks")
	}
	var groups []raft.GroupID
	for _, id := range ids {
		groups = append(groups, raft.GroupID(id))
	}
	some := health.Some(groups, len(groups))
	if !yes {
		return t.Planned("enter " + some + " in the directory. From then on the cluster serves, " +
			"repairs and moves them")
	}
	begun := false
	for batch := range slices.Chunk(ids, adoptBatch) {
		if err := c.PostChange(ctx, "adopt", url.Values{"group": batch}); err != nil {
			f := cli.InContext(err)
			if begun {
				f.Changed, f.Code = "maybe", cli.ExitUnknown
			}
			return f
		}
		begun = true
	}
	return t.done("The directory lists " + some)
}
