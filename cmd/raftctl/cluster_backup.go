package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
)

// The backup of a cluster is that of Hosts, with each group under its name instead of its id. Its
// table of contents is all that the directory knows beyond the machines, so a restore rebuilds the
// directory from it, for whatever machines there are then.

// namedGroup is how backups call a group of a cluster.
type namedGroup struct {
	cluster string
	name    raft.GroupID
}

// outward gives the backup of the client's group its name in the cluster, if it has one.
func (c *client) outward(b *backupfile.Backup) (io.Reader, error) {
	if c.named == nil || string(b.Group) != c.group {
		return b, nil
	}
	return store.RenameExport(b, b.Cluster, c.named.name)
}

// renaming undoes [client.outward]. It leaves the backup of another group for the member to refuse.
func (c *client) renaming(b *backupfile.Backup, body io.ReadCloser) io.ReadCloser {
	if (namedGroup{b.Cluster, b.Group}) != *c.named {
		return body
	}
	return &lazyBody{body, sync.OnceValues(func() (io.Reader, error) {
		return store.RenameExport(body, b.Cluster, raft.GroupID(c.group))
	})}
}

// lazyBody reads nothing before it is read, so that a pipe can still go to another member.
type lazyBody struct {
	io.Closer
	open func() (io.Reader, error)
}

// Read implements io.Reader.
func (l *lazyBody) Read(p []byte) (int, error) {
	r, err := l.open()
	if err != nil {
		return 0, err
	}
	return r.Read(p)
}

// toBackUp returns the groups that exist, and their sorted names.
func (t *tool) toBackUp(
	ctx context.Context, c *clusterClient, flags backupFlags,
) (groups map[raft.GroupID]adminjson.ClusterGroup, names []raft.GroupID, err error) {
	list, err := c.groups(ctx, url.Values{})
	if err != nil {
		return nil, nil, err
	}
	if !list.Quorum && !flags.partial {
		return nil, nil, failed(errors.New("the directory has no quorum, so the newest groups may be "+
			"missing"), "see raftctl members; to back up those that this process knows, add --partial")
	}
	groups = map[raft.GroupID]adminjson.ClusterGroup{}
	var unlisted []raft.GroupID
	for _, g := range list.Groups {
		switch name := raft.GroupID(g.Name); g.State {
		case adminjson.Creating, adminjson.Deleting:
		case adminjson.Unlisted:
			unlisted = append(unlisted, name)
		default:
			groups[name], names = g, append(names, name)
		}
	}
	if len(unlisted) > 0 {
		fmt.Fprintf(t.messages, "warning: the directory does not list, and the backup lacks, %s\n",
			printable(health.Some(unlisted, len(unlisted))))
	}
	names, err = without(names, items(flags.except...))
	return groups, names, err
}

// downloadCluster writes an archive of all groups that exist from its beginning to its end.
func (t *tool) downloadCluster(
	ctx context.Context, c *clusterClient, flags backupFlags, w io.Writer,
) error {
	groups, names, err := t.toBackUp(ctx, c, flags)
	if err != nil {
		return err
	}
	var m groupMeter
	defer t.showProgress(ctx, m.line("received", len(names)))()
	source := func(ctx context.Context, name raft.GroupID, w io.Writer) error {
		defer m.groups.Add(1)
		return c.download(ctx, groups[name], flags.stale, io.MultiWriter(w, &m.bytes))
	}
	gone := func(name raft.GroupID) bool {
		now, err := c.lookup(ctx, string(name))
		if !isAbsent(err) && (err != nil || now.Group == groups[name].Group) {
			return false
		}
		fmt.Fprintf(t.messages, "%s was deleted meanwhile, and is not in the backup\n", name)
		return true
	}
	err = throughFile(w, func(f backupfile.File) error {
		return backupfile.WriteArchiveFile(ctx, f, c.id, names, source, gone)
	})
	if err != nil {
		return inContext(err)
	}
	return nil
}

// throughFile lets write fill a temporary file, unless w is a file itself.
func throughFile(w io.Writer, write func(backupfile.File) error) error {
	if f, isFile := w.(backupfile.File); isFile {
		return write(f)
	}
	f, err := os.CreateTemp("", "raftctl-*.part")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	if err = write(f); err == nil {
		_, err = io.Copy(w, io.NewSectionReader(f, 0, 1<<62))
	}
	return err
}

// downloadTries is how often the backup of a group is begun, because its replicas may be moving.
const downloadTries = 3

func (c *clusterClient) download(
	ctx context.Context, g adminjson.ClusterGroup, stale bool, w io.Writer,
) error {
	for try := 1; ; try++ {
		var written meter
		err := c.replicasOf(g).download(ctx, stale, io.MultiWriter(&written, w))
		if err == nil || written.Load() > 0 || try == downloadTries {
			return err
		}
		now, lost := c.lookup(ctx, g.Name)
		if lost != nil || now.Group != g.Group {
			return err
		}
		g = now
	}
}

// restoreCluster creates the groups of an archive that don't exist, and restores all of them.
func (t *tool) restoreCluster(
	ctx context.Context, c *clusterClient, b *backupInput, names []raft.GroupID, yes bool,
) (err error) {
	if c.id != b.archive.Cluster {
		return otherCluster(b, c.id)
	}
	isNew, err := t.directories().awaitsBootstrap(ctx)
	if err != nil {
		return err
	}
	chosen := map[raft.GroupID]*client{}
	for _, name := range names {
		chosen[name] = c.client
	}
	if err := t.verifyAll(ctx, b, chosen, yes); err != nil {
		return err
	}
	if !yes {
		return t.planCluster(ctx, c, b, chosen, isNew)
	}
	if isNew {
		quiet := tool{out: io.Discard, messages: t.messages, client: *t.directories()}
		if soon := time.Now().Add(bootstrapTime); soon.Before(quiet.deadline) {
			quiet.deadline = soon
		}
		if err := quiet.bootstrap(ctx); err != nil {
			return err
		}
	}
	return t.uploadAll(ctx, b, chosen, func(name raft.GroupID) (to *client, changed bool, _ error) {
		g, err := c.create(ctx, string(name))
		if err != nil {
			return nil, isNew || inContext(err).Changed != "no", err
		}
		return c.replicasOf(g), true, nil
	})
}

func (t *tool) planCluster(
	ctx context.Context, c *clusterClient, b *backupInput, chosen map[raft.GroupID]*client, isNew bool,
) error {
	list, err := c.groups(ctx, url.Values{"brief": {"true"}})
	if err != nil {
		return err
	}
	var existing []raft.GroupID
	for _, g := range list.Groups {
		exists := g.State != adminjson.Deleting && g.State != adminjson.Unlisted
		if name := raft.GroupID(g.Name); exists && chosen[name] != nil {
			existing = append(existing, name)
		}
	}
	plan := fmt.Sprintf("restore %s from the backup %s, of %s, and create %d of them first",
		countGroups(len(chosen)), b.name, b.archive.Time.Local().Format(time.DateTime),
		len(chosen)-len(existing))
	if isNew {
		plan = "bootstrap a new cluster, " + plan
	}
	if len(existing) > 0 {
		plan += ". The present state of " + health.Some(existing, len(existing)) +
			" is lost, unless you back it up first"
	}
	if others := len(list.Groups) - len(existing); others > 0 {
		plan += ". That leaves " + countGroups(others) + " unchanged"
	}
	return t.planned(plan)
}
