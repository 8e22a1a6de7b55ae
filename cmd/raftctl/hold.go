package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

func (t *tool) releaseCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "release", Args: cobra.NoArgs,
		Short: "Start the alarms, deliveries and background work of a group imported or restored with --hold",
		Long: `A held group serves commands and queries, but rings no alarm, delivers no event and runs no
background work. After this command, all that has become due since the backup happens at once.

For processes that run many groups, it releases every held group, or only that of --group.`,
		RunE: cli.Action(func(ctx context.Context, _ []string) error {
			held, err := t.findHeld(ctx)
			if err != nil {
				return err
			}
			names := slices.Sorted(maps.Keys(held))
			if !yes && len(names) > 0 {
				return t.Planned("release " + health.Some(names, len(names)) + ", if held. Overdue alarms ring at once, " +
					"and pending events are delivered")
			}
			return t.release(ctx, names, held)
		})}
	return cli.YesFlag(cli.Limited(&t.Client, c), &yes)
}

// findHeld returns a client for each group whose background work may be paused by --hold. Only leaders report the
// pause, so all leaderless groups are included.
func (t *tool) findHeld(ctx context.Context) (map[raft.GroupID]*remote.Client, error) {
	v, err := t.Look(ctx)
	if err == nil {
		name := cmp.Or(t.GroupName(), v.Groups[0].Group)
		return map[raft.GroupID]*remote.Client{name: &t.Client}, nil
	}
	if !errors.Is(err, remote.ErrHost) {
		return nil, err
	}
	mayBeHeld := func(leader raft.PeerID, warnings []adminjson.Finding) bool {
		return leader == "" ||
			slices.ContainsFunc(warnings, func(f adminjson.Finding) bool { return f.Kind == bridge.HeldWarning })
	}
	if cluster := t.FindCluster(ctx); cluster != nil {
		list, err := cluster.Groups(ctx, url.Values{})
		held := map[raft.GroupID]*remote.Client{}
		for _, g := range list.Groups {
			if remote.Serves(g) && mayBeHeld(g.Leader, g.Warnings) {
				held[raft.GroupID(g.Name)] = cluster.ReplicasOf(g)
			}
		}
		return held, err
	}
	if v, err = t.LookAtHosts(ctx); err != nil {
		return nil, err
	}
	var ids []raft.GroupID
	for _, g := range v.Groups {
		if !g.Best.Leads() || mayBeHeld(g.Leader, g.Warnings) {
			ids = append(ids, g.Group)
		}
	}
	return t.ClientsOf(v, ids)
}

// release resumes the background work that --hold has paused in the named groups. A failure in one group does not stop
// the others.
func (t *tool) release(ctx context.Context, names []raft.GroupID, clients map[raft.GroupID]*remote.Client) error {
	type answer struct {
		Released *bool `json:"released"`
	}
	released := []raft.GroupID{}
	var left []raft.GroupID
	var first *cli.Failure
	for _, name := range names {
		a, _, err := remote.Call(ctx, clients[name], remote.Request{Path: "/release"}, func(a answer) bool { return a.Released != nil })
		switch {
		case err != nil && first == nil:
			first, left = cli.InContext(err), append(left, name)
		case err != nil:
			left = append(left, name)
		case *a.Released:
			released = append(released, name)
		}
	}
	if first != nil && len(names) > 1 {
		first.Text = fmt.Sprintf("released %s, but not %s: %s", cli.CountGroups(len(released)), health.Some(left, len(left)),
			first.Text)
		first.Changed, first.Code, first.Partly = "maybe", cli.ExitUnknown, true
	}
	if first != nil {
		return first
	}
	text := "nothing to do: no group is held"
	if len(released) > 0 {
		text = "done. Released " + health.Some(released, len(released))
	}
	return t.Print(map[string][]raft.GroupID{"released": released}, text)
}

// checkDelivered returns an error if deleting the group would lose typed.Feed events that have not reached their
// consumers. It is for groups that package cluster does not manage.
func (t *tool) checkDelivered(ctx context.Context, id raft.GroupID) error {
	v, err := t.ForGroup(id, t.Addrs()).Look(ctx)
	if err != nil || v.Best().Undelivered == 0 {
		// Ignore err. A later step of the delete command reports unreachable replicas.
		return nil
	}
	next := "stop its writers, let its deliveries finish and repeat the command, or add --discard-events to lose the " +
		"events, as you must if their delivery was removed from the program"
	isHeld := func(f adminjson.Finding) bool { return f.Kind == bridge.HeldWarning }
	if h := v.Best().Health; h != nil && slices.ContainsFunc(h.Warnings, isHeld) {
		next = "the group is held; if it is a copy, add --discard-events; a release would deliver the events and ring " +
			"overdue alarms, even if the original group has done so already"
	}
	return cli.Failed(fmt.Errorf("%d events of the group %s are not delivered yet", v.Best().Undelivered, id), next)
}
