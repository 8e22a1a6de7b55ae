package main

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

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	clusterdir "github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/health"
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
	*clusterClient
	// names maps each group's name in the backup to its name in the cluster.
	names      map[raft.GroupID]string
	existing   map[string]adminjson.ClusterGroup // by name
	unfinished map[string]bool                   // the names whose restore is unfinished
	// stages is true if the cluster can restore a backup into a hidden group, and then swap that group in.
	stages bool
	// directoryHasQuorum is true if the directory group had a quorum when it listed the groups. If not, the list may be
	// stale, and may miss unfinished restores.
	directoryHasQuorum bool
	hold               bool
}

func (t *restorer) restoreCluster(
	ctx context.Context, c *clusterClient, b *backupInput, flags restoreFlags,
) error {
	r := &clusterRestore{clusterClient: c, hold: t.hold}
	if err := r.match(ctx, b, t.client.groupID(), flags); err != nil {
		return err
	}
	isNew, err := t.client.directories().awaitsBootstrap(ctx)
	if err != nil {
		return err
	}
	chosen := map[raft.GroupID]*client{}
	for name := range r.names {
		chosen[name] = c.client
	}
	if b.archive != nil {
		err = t.verifyAll(ctx, b, chosen, flags.yes)
	} else if b.file != nil || !flags.yes {
		_, err = t.verify(ctx, b)
	}
	if err != nil {
		return err
	}
	if isNew && flags.yes {
		directories := t.client.directories()
		if soon := time.Now().Add(bootstrapTime); soon.Before(directories.endsAt()) {
			directories = directories.withDeadline(soon)
		}
		if _, _, err := directories.bootstrap(ctx); err != nil {
			return err
		}
	}
	if err := r.look(ctx, isNew && flags.yes); err != nil {
		return err
	}
	if !flags.yes {
		return t.output.planned(r.plan(b, isNew))
	}
	absent := r.absent()
	if len(absent) > 0 && !r.stages {
		fmt.Fprintln(t.output.messages, "warning: not all processes are known to run this release, so a "+
			"group is empty until it is restored: keep the clients away")
	} else if err := r.reserve(ctx, absent); err != nil {
		return err
	}
	if b.archive != nil {
		return t.uploadAll(ctx, b, chosen, isNew || len(absent) > 0,
			func(one *backupfile.Backup) error { return r.restoreInTurn(ctx, one) })
	}
	return t.restoreOne(ctx, r, b)
}

func (t *restorer) restoreOne(ctx context.Context, r *clusterRestore, b *backupInput) error {
	u := &upload{backup: b, size: -1}
	if b.file != nil {
		u.size = b.Size
	}
	stop := t.output.showProgress(ctx, u.progress)
	err := r.restore(ctx, u)
	stop()
	if err != nil {
		return err
	}
	return t.output.print(map[string]bool{"restored": true}, "done. The group has the state of the backup"+heldNote(t.hold))
}

// match selects the backup's groups to restore, and their new names. To catch a wrong file, it rejects a backup of
// another cluster or group unless --from is given.
func (r *clusterRestore) match(
	ctx context.Context, b *backupInput, group string, flags restoreFlags,
) (err error) {
	fromCluster, fromGroup, _ := strings.Cut(flags.from, "/")
	if flags.from == "" {
		fromCluster = r.id
	}
	source := raft.GroupID(cmp.Or(fromGroup, group))
	sources := []raft.GroupID{source}
	switch {
	case b.archive == nil:
		if b.Cluster == r.id && flags.from == "" && b.Group != source {
			if g, err := r.lookup(ctx, group); err == nil && g.Group == b.Group {
				// Backups taken without raftctl identify the group by its internal ID, not its name. Accept that ID.
				sources[0] = g.Group
			}
		}
		if b.Cluster != fromCluster || b.Group != sources[0] {
			return failed(fmt.Errorf("%s is a backup of group %s%s", b.name, b.Group, ofCluster(b.Cluster)),
				fmt.Sprintf("to restore it as %s here, use --from %s/%s", group, b.Cluster, b.Group))
		}
	case b.archive.Cluster != fromCluster:
		return failed(fmt.Errorf("%s is a backup of cluster %q, not of %q", b.name, b.archive.Cluster,
			fromCluster), "to restore it here, use --from "+cmp.Or(b.archive.Cluster, "/"))
	default:
		sources, err = b.choose(source, items(flags.except...))
	}
	r.names = map[raft.GroupID]string{}
	for _, name := range sources {
		r.names[name] = cmp.Or(group, string(name))
	}
	return err
}

// look fetches the cluster's list of groups. If the cluster was just bootstrapped (founded is true), look also waits
// for it to enable restores into hidden replacement groups.
func (r *clusterRestore) look(ctx context.Context, founded bool) error {
	list, err := r.groups(ctx, url.Values{})
	for end := time.Now().Add(answerTime); founded && err == nil && !list.Stages &&
		time.Now().Before(end) && sleep(ctx, confirmPause); {
		list, err = r.groups(ctx, url.Values{})
	}
	r.stages, r.directoryHasQuorum, r.existing = list.Stages, list.Quorum, map[string]adminjson.ClusterGroup{}
	r.unfinished = map[string]bool{}
	for _, g := range list.Groups {
		if hasProblem(g, adminjson.Restoring) {
			r.unfinished[clusterdir.RealName(g.Name)] = true
		} else if serves(g) {
			r.existing[g.Name] = g
		}
	}
	return err
}

// serves reports whether clients can reach a group by its name.
func serves(g adminjson.ClusterGroup) bool {
	return !slices.Contains([]string{adminjson.Creating, adminjson.Deleting, adminjson.Unlisted}, g.State)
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
		if err := r.postChange(ctx, "reserve", url.Values{"name": some}); err != nil {
			return err
		}
	}
	return nil
}

// restoreInTurn restores one group of an archive. Its deadline leaves time for the remaining groups.
func (r *clusterRestore) restoreInTurn(ctx context.Context, one *backupfile.Backup) error {
	own := r.withDeadline(groupDeadline(r.client, len(r.names)))
	if own.endsAt().Before(r.endsAt()) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, own.endsAt().Add(graceTime), errGroupDeadline)
		defer cancel()
	}
	limited := *r
	limited.clusterClient = &clusterClient{own, r.id}
	return limited.restore(ctx, uploadOnce(one))
}

func (r *clusterRestore) restore(ctx context.Context, u *upload) error {
	b := u.backup.Backup
	g, staged, err := r.target(ctx, r.names[b.Group], b.Last, b.Size)
	if err != nil {
		return err
	}
	u.cluster = r.id
	if _, err = u.send(ctx, r.replicasOf(g), r.hold); err == nil && staged {
		err = r.confirm(ctx, g)
	}
	if err == nil || !staged {
		return err
	}
	f := inContext(err)
	f.Changed, f.code = "maybe", exitUnknown
	f.Next = "remove the cause, and repeat the command; or abandon the restore with raftctl delete-group " + clusterdir.StagedName(g.Name)
	return f
}

// confirm checks that g, the new group that received the backup, has taken over the name that is being restored.
func (r *clusterRestore) confirm(ctx context.Context, g adminjson.ClusterGroup) error {
	now, err := r.lookup(ctx, g.Name)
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
	if !r.stages {
		g, err = r.create(ctx, name)
		return g, false, err
	}
	old, exists := r.existing[name]
	// Reuse the existing group if possible. Don't if an earlier restore is unfinished, because that restore may still
	// replace the group.
	if exists && r.directoryHasQuorum && !r.unfinished[name] && works(old) && last <= old.Applied+maxPadding {
		// Look the group up again, because its replicas may have moved since the groups were listed.
		if g, err = r.lookup(ctx, name); !isAbsent(err) {
			return g, false, err
		}
	}
	// The replacement group's log must start above the backup's last index and the old group's applied index.
	index := fmt.Sprint(uint64(max(last, old.Applied)))
	g, _, err = call(ctx, r.client, request{
		path: "/cluster/stage", parameters: url.Values{"name": {name}, "index": {index}}, host: true,
		header: http.Header{adminjson.BackupBytesHeader: {fmt.Sprint(bytes)}},
	}, func(g adminjson.ClusterGroup) bool { return g.Name == name && len(g.Replicas) > 0 })
	return g, true, err
}

// works reports whether g is available and not stalled, so that a backup can be restored into it.
func works(g adminjson.ClusterGroup) bool {
	return g.State != health.Unavailable && !hasProblem(g, health.Stalled)
}

func (r *clusterRestore) plan(b *backupInput, isNew bool) string {
	var replaced []raft.GroupID
	for _, name := range slices.Sorted(maps.Values(r.names)) {
		if r.existing[name].Name != "" {
			replaced = append(replaced, raft.GroupID(name))
		}
	}
	plan := fmt.Sprintf("restore %s from the backup %s%s", countGroups(len(r.names)), b.name, b.when())
	plan += fmt.Sprintf(", and create %d of them first", len(r.names)-len(replaced))
	if isNew {
		plan = "bootstrap a new cluster, " + plan
	}
	if len(replaced) > 0 {
		plan += ". The present state of " + health.Some(replaced, len(replaced)) +
			" is lost, unless you back it up first"
	}
	if others := len(r.existing) - len(replaced); others > 0 {
		plan += ". That leaves " + countGroups(others) + " unchanged"
	}
	return plan
}
