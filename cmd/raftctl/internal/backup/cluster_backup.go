package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/operate/adminjson"
	clusterdir "github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// A cluster's backup is an archive that stores each group under its user-visible name instead of its ID. From those
// names, a restore can recreate the groups on any set of machines.

// toBackUp returns the groups to back up, by name. Its second result names the groups that are skipped because they are
// on disk, but not in the cluster's directory.
func (t *taker) toBackUp(
	ctx context.Context, c *remote.ClusterClient, flags backupFlags,
) (groups map[raft.GroupID]adminjson.ClusterGroup, unlisted []raft.GroupID, err error) {
	list, err := c.Groups(ctx, url.Values{})
	if err != nil {
		return nil, nil, err
	}
	if !list.Quorum && !flags.partial {
		return nil, nil, cli.Failed(errors.New("the directory has no quorum, so the newest groups may be "+
			"missing"), "see raftctl members; to back up those that this process knows, add --partial")
	}
	groups = map[raft.GroupID]adminjson.ClusterGroup{}
	for _, g := range list.Groups {
		switch name := raft.GroupID(g.Name); g.State {
		case adminjson.Deleting:
		case adminjson.Creating:
			// A group that is being restored has a temporary name. If it replaces an existing group, back up the
			// existing one, which is listed first and so is already in the map.
			name = raft.GroupID(clusterdir.RealName(g.Name))
			if _, old := groups[name]; !old && hasProblem(g, adminjson.Restoring) {
				groups[name] = g
			}
		case adminjson.Unlisted:
			unlisted = append(unlisted, name)
		default:
			groups[name] = g
		}
	}
	if len(unlisted) > 0 {
		fmt.Fprintf(t.output.Messages, "warning: the backup lacks %s, which the directory does not list\n",
			cli.Printable(health.Some(unlisted, len(unlisted))))
	}
	return groups, unlisted, nil
}

func hasProblem(g adminjson.ClusterGroup, kind string) bool {
	return slices.ContainsFunc(g.Problems, func(f adminjson.Finding) bool { return f.Kind == kind })
}

var errExcepted = errors.New("--except names it")

// downloadThroughAny calls downloadCluster with c. That process lists the groups and relays all requests, so after a
// failure the backup starts over through another process.
func (t *taker) downloadThroughAny(
	ctx context.Context, c *remote.ClusterClient, run *remote.BackupRun, flags backupFlags, w io.Writer,
) error {
	var gaps error
	var untried *remote.Client
	err := throughFile(w, func(f backupfile.File) error {
		for {
			err := t.downloadCluster(ctx, c, run, flags, f)
			if _, isIncomplete := errors.AsType[cli.Incomplete](err); isIncomplete || err == nil {
				gaps = err
				return nil
			}
			if _, isLocal := errors.AsType[*os.PathError](err); isLocal {
				return err
			}
			tried := c
			if untried == nil {
				untried = t.client.WithVotersOf(ctx, tried)
			}
			addr := tried.Addrs()[0]
			untried = untried.At(slices.DeleteFunc(slices.Clone(untried.Addrs()), func(a string) bool { return a == addr })...)
			if c = untried.FindCluster(ctx); c == nil || c.ID != tried.ID {
				return err
			}
			run.PassOver(addr, err)
			if err := remote.Rewind(f); err != nil {
				return err
			}
		}
	})
	if err != nil {
		return cli.InContext(err)
	}
	return gaps
}

// downloadCluster writes an archive of the groups that exist throughout the download. If the backups of some groups
// fail, it leaves those groups out, and returns an error of type [cli.Incomplete].
func (t *taker) downloadCluster(
	ctx context.Context, c *remote.ClusterClient, run *remote.BackupRun, flags backupFlags, file backupfile.File,
) error {
	groups, unlisted, err := t.toBackUp(ctx, c, flags)
	if err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(groups))
	wanted, err := cli.Without(names, cli.Items(flags.except...))
	if err != nil {
		return err
	}
	var m groupMeter
	defer t.output.ShowProgress(ctx, m.line("received", len(names)))()
	sources := run.SourcesOf(names, true)
	source := func(ctx context.Context, name raft.GroupID, w io.Writer) error {
		defer m.groups.Add(1)
		if _, found := slices.BinarySearch(wanted, name); !found {
			return errExcepted
		}
		err := downloadNamed(ctx, c, groups[name], sources[name], groupDeadline(c.Client, len(wanted)),
			io.MultiWriter(w, &m.bytes))
		if err != nil {
			return cli.InContext(err)
		}
		return nil
	}
	var missing []raft.GroupID
	judge := func(name raft.GroupID, cause error) backupfile.Gap {
		if errors.Is(cause, errExcepted) {
			return backupfile.Missing
		}
		if sources[name].DropSender(ctx, cause) {
			m.groups.Add(-1)
			return backupfile.Again
		}
		switch now, err := c.Lookup(ctx, string(name)); {
		case ctx.Err() != nil:
			return backupfile.Fatal
		case groups[name].State == adminjson.Creating: // it has no data yet
		// A lookup may miss an unavailable group, so don't conclude that the group was deleted.
		case groups[name].State == health.Unavailable:
		case remote.IsAbsent(err) || (err == nil && now.Group != groups[name].Group):
			fmt.Fprintf(t.output.Messages, "%s was deleted meanwhile, and is not in the backup\n", name)
			return backupfile.Gone
		case err != nil:
			return backupfile.Fatal
		}
		if f, ok := errors.AsType[*cli.Failure](cause); ok {
			// Print only the inner error, without the text that the archive writer has wrapped around it.
			cause = f
		}
		fmt.Fprintf(t.output.Messages, "%s is not in the backup: %s\n", name, cli.Printable(cause.Error()))
		missing = append(missing, name)
		return backupfile.Missing
	}
	if err := backupfile.WriteArchiveFile(ctx, file, c.ID, names, source, judge); err != nil {
		return err
	}
	if flags.keep > 0 {
		// Groups that the cluster's directory does not list were not backed up. Report the backup as incomplete, so
		// that --keep does not delete older backups that may contain them.
		missing = append(missing, unlisted...)
	}
	if len(missing) == 0 {
		return nil
	}
	return cli.Incomplete{Err: &cli.Failure{
		Text: fmt.Sprintf("the backup lacks %s. It has the other groups, and as a file its name ends "+
			"with %s", health.Some(missing, len(missing)), cli.IncompleteSuffix),
		Next: "keep the earlier backups of those groups, and see raftctl members. Without --keep, --stale backs up a " +
			"group that only lacks a quorum, and --except leaves one out",
		Changed: "no", Code: cli.ExitDamage,
	}}
}

// throughFile adapts w for a callback that needs a file. If w is not a file, the callback writes to a temporary file,
// which is then copied to w.
func throughFile(w io.Writer, write func(backupfile.File) error) error {
	if f, isFile := w.(backupfile.File); isFile {
		return write(f)
	}
	f, err := vfs.TempFile()
	if err != nil {
		return err
	}
	defer f.Close()
	if err = write(f); err == nil {
		_, err = io.Copy(w, io.NewSectionReader(f, 0, 1<<62))
	}
	return err
}

// groupDeadline returns the deadline for backing up or restoring one group. If there are several groups, each gets half
// of the remaining time. That is generous to a large group, but keeps a hung group from using up the time of the
// others.
func groupDeadline(c *remote.Client, groups int) time.Time {
	if groups == 1 {
		return c.Deadline()
	}
	return time.Now().Add(time.Until(c.Deadline()) / 2)
}

var errGroupDeadline = errors.New("it has used half of the --timeout that was left; if it is merely " +
	"large, give a longer one")

// downloadTries is the maximum number of attempts to back up a group. An attempt can fail because the group's replicas
// are moving to other processes.
const downloadTries = 3

func downloadNamed(
	ctx context.Context, c *remote.ClusterClient, g adminjson.ClusterGroup, source *remote.BackupSource, turn time.Time, w io.Writer,
) error {
	if g.State == adminjson.Creating {
		return errors.New("it is being restored")
	}
	var written cli.Meter
	ctx, giveUp := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer giveUp(nil)
	defer time.AfterFunc(time.Until(turn.Add(remote.GraceTime)), func() {
		if written.Load() == 0 && turn.Before(c.Deadline()) {
			giveUp(errGroupDeadline)
		}
	}).Stop()
	name := g.Name
	watcher.Go(func() {
		if err := awaitBreakdown(ctx, c, name, source.IsStale(), &written); err != nil {
			giveUp(err)
		}
	})
	for try := 1; ; try++ {
		err := source.Download(ctx, c.ReplicasOf(g), io.MultiWriter(&written, w))
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err == nil || written.Load() > 0 || try == downloadTries {
			return err
		}
		source.DropSender(ctx, err)
		now, lost := c.Lookup(ctx, g.Name)
		if lost != nil || now.Group != g.Group {
			return err
		}
		g = now
	}
}

// breakdownPause is the interval between health checks of a group, while raftctl waits for the first bytes of its
// backup.
const breakdownPause = 5 * time.Second

// awaitBreakdown polls a group's health until the first bytes of its backup arrive, and then returns nil. It returns an
// error if the group is reported as unavailable twice in a row. A plain timeout would not work, because a healthy group
// may need a long time to snapshot a large state.
func awaitBreakdown(
	ctx context.Context, c *remote.ClusterClient, name string, stale bool, written *cli.Meter,
) error {
	for before := false; remote.Sleep(ctx, breakdownPause) && written.Load() == 0; {
		list, _ := c.Groups(ctx, url.Values{"prefix": {name}, "state": {health.Unavailable}})
		broken := slices.ContainsFunc(list.Groups, func(g adminjson.ClusterGroup) bool {
			return g.Name == name && (!stale || hasProblem(g, health.Stalled))
		})
		if broken && before && written.Load() == 0 {
			return errors.New("it is unavailable, and does not answer")
		}
		before = broken
	}
	return nil
}
