package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
)

func holdFlag(c *cobra.Command, hold *bool) {
	c.Flags().BoolVar(hold, "hold", false,
		"ring no alarm, deliver no event and run no background work until raftctl release")
}

// warnOfActing warns that the timers and event deliveries pending in the backup will run again after the restore,
// unless --hold suspends them. Call it before reading the backup.
func (t *tool) warnOfActing(b *backupInput) {
	if t.hold || b.archive == nil && !b.Acts() {
		return
	}
	fmt.Fprintln(t.messages, "warning: a group acts on a backup at once. If the program has alarms or deliveries, all "+
		"that was pending in the backup happens again. To only look at the data, use --hold")
}

// heldNote returns a reminder that --hold has suspended the group's side effects, to append to the output of an import
// or restore. Without --hold it returns "".
func (c *client) heldNote() string {
	if !c.hold {
		return ""
	}
	return ". Alarms, deliveries and background work are held until raftctl release"
}

func (t *tool) releaseCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{Use: "release", Args: cobra.NoArgs,
		Short: "Start the alarms, deliveries and background work of a group imported or restored with --hold",
		Long: `A held group serves commands and queries, but rings no alarm, delivers no event and runs no
background work. After this command, all that has become due since the backup happens at once.

For processes that run many groups, it releases every held group, or only that of --group.`,
		RunE: action(func(ctx context.Context, _ []string) error {
			held, err := t.findHeld(ctx)
			if err != nil {
				return err
			}
			names := slices.Sorted(maps.Keys(held))
			if !yes && len(names) > 0 {
				return t.planned("release " + health.Some(names, len(names)) + ", if held. Overdue alarms ring at once, " +
					"and pending events are delivered")
			}
			return t.release(ctx, names, held)
		})}
	return yesFlag(t.limited(c), &yes)
}

// findHeld returns a client, by group name, for each group whose side effects may have been suspended with --hold. It
// includes all leaderless groups, because only a leader reports that suspension.
func (t *tool) findHeld(ctx context.Context) (map[raft.GroupID]*client, error) {
	v, err := t.look(ctx)
	if err == nil {
		name := v.groups[0].Group
		if t.named != nil {
			name = t.named.name
		}
		return map[raft.GroupID]*client{name: &t.client}, nil
	}
	if !errors.Is(err, errHost) {
		return nil, err
	}
	mayBeHeld := func(leader raft.PeerID, warnings []adminjson.Finding) bool {
		return leader == "" ||
			slices.ContainsFunc(warnings, func(f adminjson.Finding) bool { return f.Kind == bridge.HeldWarning })
	}
	if cluster := t.findCluster(ctx); cluster != nil {
		list, err := cluster.groups(ctx, url.Values{})
		held := map[raft.GroupID]*client{}
		for _, g := range list.Groups {
			if serves(g) && mayBeHeld(g.Leader, g.Warnings) {
				held[raft.GroupID(g.Name)] = cluster.replicasOf(g)
			}
		}
		return held, err
	}
	if v, err = t.lookAtHosts(ctx); err != nil {
		return nil, err
	}
	var ids []raft.GroupID
	for _, g := range v.groups {
		if !g.best.leads() || mayBeHeld(g.Leader, g.Warnings) {
			ids = append(ids, g.Group)
		}
	}
	return t.clientsOf(v, ids)
}

// release resumes the side effects that --hold has suspended, in one group after another. If that fails for a group, it
// continues with the rest.
func (t *tool) release(ctx context.Context, names []raft.GroupID, clients map[raft.GroupID]*client) error {
	type answer struct {
		Released *bool `json:"released"`
	}
	released := []raft.GroupID{}
	var left []raft.GroupID
	var first *failure
	for _, name := range names {
		switch a, _, err := call(ctx, clients[name], request{path: "/release"}, func(a answer) bool { return a.Released != nil }); {
		case err != nil && first == nil:
			first, left = inContext(err), append(left, name)
		case err != nil:
			left = append(left, name)
		case *a.Released:
			released = append(released, name)
		}
	}
	if first != nil && len(names) > 1 {
		first.Text = fmt.Sprintf("released %s, but not %s: %s", countGroups(len(released)), health.Some(left, len(left)),
			first.Text)
		first.Changed, first.code, first.partly = "maybe", exitUnknown, true
	}
	if first != nil {
		return first
	}
	text := "nothing to do: no group is held"
	if len(released) > 0 {
		text = "done. Released " + health.Some(released, len(released))
	}
	return t.print(map[string][]raft.GroupID{"released": released}, text)
}

// checkDelivered returns an error if deleting the group would lose events, because its most up-to-date replica has not
// delivered them yet. It is used for groups that package cluster does not manage.
func (t *tool) checkDelivered(ctx context.Context, id raft.GroupID) error {
	v, err := t.forGroup(id, t.addrs).look(ctx)
	if err != nil || v.best().Undelivered == 0 {
		// Ignore a failure to reach the replicas. It is reported later, when the deletion is planned.
		return nil
	}
	next := "stop its writers, let its deliveries finish and repeat the command, or add --discard-events to lose the " +
		"events, as you must if their delivery was removed from the program"
	isHeld := func(f adminjson.Finding) bool { return f.Kind == bridge.HeldWarning }
	if h := v.best().Health; h != nil && slices.ContainsFunc(h.Warnings, isHeld) {
		next = "the group is held; if it is a copy, add --discard-events; a release would deliver the events and ring " +
			"overdue alarms, even if the original group has done so already"
	}
	return failed(fmt.Errorf("%d events of the group %s are not delivered yet", v.best().Undelivered, id), next)
}
