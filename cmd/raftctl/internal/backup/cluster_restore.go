package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	clusterdir "github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
)

// There are two ways to restore a group in a cluster. If the group exists and is available, the backup is restored into
// it. Otherwise the backup goes into a new, hidden group, called a staged group, which takes over the name once it has
// the data.

// maxPadding limits the filler entries that a restore may append to bring an existing group's log up to the backup's
// index.
const maxPadding = 10_000

// clusterRestore is the state of one "raftctl restore" command against a cluster.
type clusterRestore struct {
	*remote.ClusterClient
	// names maps each group's name in the backup to its name in the cluster.
	names      map[raft.GroupID]string
	existing   map[string]adminjson.ClusterGroup // by name
	unfinished map[string]bool                   // the names whose restore is unfinished
	// directoryHasQuorum is true if the directory group had a quorum when it listed the groups. If not, the list may be
	// stale, and may miss unfinished restores.
	directoryHasQuorum bool
	// hold is the result of [Hold.parameters].
	hold url.Values
	// replace is true if no backup may be restored into an existing group.
	replace bool
}

func (t *restorer) restoreCluster(
	ctx context.Context, c *remote.ClusterClient, b *Input, flags restoreFlags,
) error {
	r := &clusterRestore{ClusterClient: c, hold: t.hold.parameters(), replace: flags.replace}
	if err := r.match(ctx, b, t.client.Group(), flags); err != nil {
		return err
	}
	isNew, err := t.client.Directories().AwaitsBootstrap(ctx)
	if err != nil {
		return err
	}
	chosen := map[raft.GroupID]*remote.Client{}
	for name := range r.names {
		chosen[name] = c.Client
	}
	if t.ownGroupOnly && (b.Archive != nil || b.Acts()) {
		if chosen, err = r.workingGroups(ctx, isNew); err != nil {
			return err
		}
	}
	if b.Archive == nil {
		if err := t.checkHold(ctx, b.Backup, chosen[b.Group]); err != nil {
			return err
		}
	}
	if b.Archive != nil {
		err = t.verifyAll(ctx, b, chosen, flags.yes)
	} else if b.file != nil || !flags.yes {
		_, err = t.verify(ctx, b)
	}
	if err != nil {
		return err
	}
	if isNew && flags.yes {
		directories := t.client.Directories()
		if soon := time.Now().Add(remote.BootstrapTime); soon.Before(directories.Deadline()) {
			directories = directories.WithDeadline(soon)
		}
		if _, _, err := directories.Bootstrap(ctx); err != nil {
			return err
		}
	}
	if err := r.look(ctx, isNew && flags.yes); err != nil {
		return err
	}
	if !flags.yes {
		return t.output.Planned(r.plan(b, isNew))
	}
	absent := r.absent()
	if err := r.reserve(ctx, absent); err != nil {
		return err
	}
	if b.Archive != nil {
		return t.uploadAll(ctx, b, chosen, isNew || len(absent) > 0,
			func(one *backupfile.Backup) error { return r.restoreInTurn(ctx, one) })
	}
	return t.restoreOne(ctx, r, b)
}

// workingGroups returns a client for the group that will receive each backup. If the restore would have to create one of
// those groups, it returns the error of [HoldRequired], because all groups of a cluster are typed.
func (r *clusterRestore) workingGroups(ctx context.Context, isNew bool) (map[raft.GroupID]*remote.Client, error) {
	if isNew {
		return nil, HoldRequired()
	}
	if err := r.look(ctx, false); err != nil {
		return nil, err
	}
	clients := map[raft.GroupID]*remote.Client{}
	for source, name := range r.names {
		g, exists := r.existing[name]
		if !exists || !works(g) {
			return nil, HoldRequired()
		}
		clients[source] = r.ReplicasOf(g)
	}
	return clients, nil
}

func (t *restorer) restoreOne(ctx context.Context, r *clusterRestore, b *Input) error {
	u := &upload{backup: b, size: -1}
	if b.file != nil {
		u.size = b.Size
	}
	stop := t.output.ShowProgress(ctx, u.progress)
	err := r.restore(ctx, u)
	stop()
	if err != nil {
		return err
	}
	return t.output.Print(map[string]bool{"restored": true}, "done. The group has the state of the backup"+t.hold.Note())
}

// match selects the backup's groups to restore, and their new names. To catch a wrong file, it rejects a backup of
// another cluster or group unless --from is given.
func (r *clusterRestore) match(
	ctx context.Context, b *Input, group string, flags restoreFlags,
) (err error) {
	fromCluster, fromGroup, _ := strings.Cut(flags.from, "/")
	if flags.from == "" {
		fromCluster = r.ID
	}
	source := raft.GroupID(cmp.Or(fromGroup, group))
	sources := []raft.GroupID{source}
	switch {
	case b.Archive == nil:
		if b.Cluster == r.ID && flags.from == "" && b.Group != source {
			if g, err := r.Lookup(ctx, group); err == nil && g.Group == b.Group {
				// Backups taken without raftctl identify the group by its internal ID, not its name. Accept that ID.
				sources[0] = g.Group
			}
		}
		if b.Cluster != fromCluster || b.Group != sources[0] {
			return cli.Failed(fmt.Errorf("%s is a backup of group %s%s", b.name, b.Group, cli.OfCluster(b.Cluster)),
				fmt.Sprintf("to restore it as %s here, use --from %s/%s", group, b.Cluster, b.Group))
		}
	case b.Archive.Cluster != fromCluster:
		return cli.Failed(fmt.Errorf("%s is a backup of cluster %q, not of %q", b.name, b.Archive.Cluster,
			fromCluster), "to restore it here, use --from "+cmp.Or(b.Archive.Cluster, "/"))
	default:
		sources, err = b.choose(source, cli.Items(flags.except...))
	}
	r.names = map[raft.GroupID]string{}
	for _, name := range sources {
		r.names[name] = cmp.Or(group, string(name))
	}
	return err
}

// look fetches the cluster's list of groups. If the cluster was just bootstrapped (founded is true), look also waits
// for it to enable restores into hidden replacement groups. Only a cluster of release 16 needs that wait.
func (r *clusterRestore) look(ctx context.Context, founded bool) error {
	list, err := r.Groups(ctx, url.Values{})
	for end := time.Now().Add(remote.AnswerTime); founded && err == nil && !list.Stages &&
		time.Now().Before(end) && remote.Sleep(ctx, remote.ConfirmPause); {
		list, err = r.Groups(ctx, url.Values{})
	}
	r.directoryHasQuorum, r.existing = list.Quorum, map[string]adminjson.ClusterGroup{}
	r.unfinished = map[string]bool{}
	for _, g := range list.Groups {
		if hasProblem(g, adminjson.Restoring) {
			r.unfinished[clusterdir.RealName(g.Name)] = true
		} else if remote.Serves(g) {
			r.existing[g.Name] = g
		}
	}
	return err
}

// absent returns the sorted names of the groups that the restore has to create.
func (r *clusterRestore) absent() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Values(r.names)),
		func(name string) bool { return r.existing[name].Name != "" })
}

// reserve reserves the names of groups that are about to be restored, so that clients can't create empty groups under
// them. The reservation remains even if raftctl is interrupted.
func (r *clusterRestore) reserve(ctx context.Context, names []string) error {
	for some := range slices.Chunk(names, clusterdir.MaxStaged) {
		if err := r.PostChange(ctx, "reserve", url.Values{"name": some}); err != nil {
			return err
		}
	}
	return nil
}

// restoreInTurn restores one group of an archive. Its deadline leaves time for the remaining groups.
func (r *clusterRestore) restoreInTurn(ctx context.Context, one *backupfile.Backup) error {
	own := r.WithDeadline(groupDeadline(r.Client, len(r.names)))
	if own.Deadline().Before(r.Deadline()) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, own.Deadline().Add(remote.GraceTime), errGroupDeadline)
		defer cancel()
	}
	limited := *r
	limited.ClusterClient = &remote.ClusterClient{Client: own, ID: r.ID}
	return limited.restore(ctx, uploadOnce(one))
}

func (r *clusterRestore) restore(ctx context.Context, u *upload) error {
	b := u.backup.Backup
	g, staged, err := r.target(ctx, r.names[b.Group], b.Last, b.Size)
	if err != nil {
		return err
	}
	u.cluster = r.ID
	hold := r.hold
	if staged && hold == nil {
		// checkHold has found that the backup is of the group that g replaces.
		hold = url.Values{"hold": {"false"}}
	}
	if _, err = u.send(ctx, r.ReplicasOf(g), hold); err == nil && staged {
		err = r.confirm(ctx, g)
	}
	if err == nil || !staged {
		return err
	}
	f := cli.InContext(err)
	f.Changed, f.Code = "maybe", cli.ExitUnknown
	f.Next = "remove the cause, and repeat the command; or abandon the restore with raftctl delete-group " + clusterdir.StagedName(g.Name)
	return f
}

// confirm checks that g, the new group that received the backup, has taken over the name that is being restored.
func (r *clusterRestore) confirm(ctx context.Context, g adminjson.ClusterGroup) error {
	now, err := r.Lookup(ctx, g.Name)
	if err == nil && now.Group != g.Group {
		err = fmt.Errorf("%s has the backup, but the name %s belongs to %s", g.Group, g.Name, now.Group)
	}
	return err
}

// target returns the group to restore a backup into, given the backup's last index and size. It prefers the existing group of
// that name. The result staged is true if it has instead created a replacement, which stays hidden until it has the
// data.
func (r *clusterRestore) target(
	ctx context.Context, name string, last raft.Index, bytes int64,
) (g adminjson.ClusterGroup, staged bool, err error) {
	old, exists := r.existing[name]
	// Reuse the existing group if possible. Don't if an earlier restore is unfinished, because that restore may still
	// replace the group.
	if exists && !r.replace && r.directoryHasQuorum && !r.unfinished[name] && works(old) && last <= old.Applied+maxPadding {
		// Look the group up again, because its replicas may have moved since the groups were listed.
		if g, err = r.Lookup(ctx, name); !remote.IsAbsent(err) {
			return g, false, err
		}
	}
	// The replacement group's log must start above the backup's last index and the old group's applied index.
	index := fmt.Sprint(uint64(max(last, old.Applied)))
	g, _, err = remote.Call(ctx, r.Client, remote.Request{
		Path: "/cluster/stage", Parameters: url.Values{"name": {name}, "index": {index}}, Host: true,
		Header: http.Header{adminjson.BackupBytesHeader: {fmt.Sprint(bytes)}},
	}, func(g adminjson.ClusterGroup) bool { return g.Name == name && len(g.Replicas) > 0 })
	return g, true, err
}

// works reports whether g is available and not stalled, so that a backup can be restored into it.
func works(g adminjson.ClusterGroup) bool {
	return g.State != health.Unavailable && !hasProblem(g, health.Stalled)
}

func (r *clusterRestore) plan(b *Input, isNew bool) string {
	var replaced []raft.GroupID
	for _, name := range slices.Sorted(maps.Values(r.names)) {
		if r.existing[name].Name != "" {
			replaced = append(replaced, raft.GroupID(name))
		}
	}
	plan := fmt.Sprintf("restore %s from the backup %s%s", cli.CountGroups(len(r.names)), b.name, b.when())
	plan += fmt.Sprintf(", and create %d of them first", len(r.names)-len(replaced))
	if isNew {
		plan = "bootstrap a new cluster, " + plan
	}
	if len(replaced) > 0 {
		plan += ". The present state of " + health.Some(replaced, len(replaced)) +
			" is lost, unless you back it up first"
	}
	if len(replaced) > 0 && r.replace {
		plan += ". Their logs are deleted too, so no earlier moment can be computed any more"
	}
	if others := len(r.existing) - len(replaced); others > 0 {
		plan += ". That leaves " + cli.CountGroups(others) + " unchanged"
	}
	return plan
}
