package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	verdicts "github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/operate/remote"
	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
)

// groupMeter counts groups and their bytes.
type groupMeter struct {
	bytes  cli.Meter
	groups atomic.Int64
}

func (m *groupMeter) line(verb string, of int) func(context.Context) string {
	return func(context.Context) string {
		return fmt.Sprintf("%s %d of %s, %s", verb, m.groups.Load(), cli.CountGroups(of),
			cli.Mebibytes(m.bytes.Load()))
	}
}

// downloadAll writes an archive of all groups of the Hosts.
func (t *taker) downloadAll(ctx context.Context, run *remote.BackupRun, flags backupFlags, w io.Writer) error {
	v, err := t.client.LookAtHosts(ctx)
	if err != nil {
		return err
	}
	dropped, gone := t.client.DropDeleted(ctx, v)
	unheard, mayHide := v.Unheard()
	if mayHide && !flags.partial {
		return cli.Failed(fmt.Errorf("%s did not answer or were not named, so groups may be missing",
			unheard), "start these processes and name their addresses, or add --partial")
	}
	var groups []raft.GroupID
	for _, g := range v.Groups {
		groups = append(groups, g.Group)
	}
	except := slices.DeleteFunc(cli.Items(flags.except...), func(id string) bool {
		return slices.Contains(dropped, raft.GroupID(id)) && !slices.Contains(groups, raft.GroupID(id))
	})
	if groups, err = cli.Without(groups, except); err != nil {
		return err
	}
	clients, err := t.client.ClientsOf(v, groups)
	if err != nil {
		return err
	}
	if unheard != "" {
		fmt.Fprintf(t.output.Messages, "warning: no answer from %s, or no address: a group that runs only "+
			"there is not in the backup\n", cli.Printable(unheard))
	}
	var m groupMeter
	defer t.output.ShowProgress(ctx, m.line("received", len(groups)))()
	f, isFile := w.(backupfile.File)
	sources := run.SourcesOf(groups, isFile)
	source := func(ctx context.Context, g raft.GroupID, w io.Writer) error {
		defer m.groups.Add(1)
		return sources[g].Download(ctx, clients[g], io.MultiWriter(w, &m.bytes))
	}
	if isFile {
		err = backupfile.WriteArchiveFile(ctx, f, v.Hosts[0].Cluster, groups, source,
			func(g raft.GroupID, cause error) backupfile.Gap {
				if sources[g].DropSender(ctx, cause) {
					m.groups.Add(-1)
					return backupfile.Again
				}
				if !gone(g) {
					return backupfile.Fatal
				}
				fmt.Fprintf(t.output.Messages, "%s was deleted meanwhile, and is not in the backup\n", g)
				return backupfile.Gone
			})
	} else {
		err = backupfile.WriteArchive(ctx, w, v.Hosts[0].Cluster, groups, source)
	}
	if err != nil {
		return cli.InContext(err)
	}
	return nil
}

// restoreAll restores the groups of an archive. A file is verified before any group is changed. A pipe can be read only
// once, so its content is verified only by the receiving members.
func (t *restorer) restoreAll(ctx context.Context, b *Input, except []string, yes bool) error {
	groups, err := b.choose(raft.GroupID(t.client.Group()), except)
	if err != nil {
		return err
	}
	v, err := t.client.LookAtHosts(ctx)
	if err != nil {
		return err
	}
	if own := v.Hosts[0].Cluster; own != b.Archive.Cluster {
		return cli.Failed(fmt.Errorf("%s is a backup of cluster %q, but the processes belong to cluster %q", b.name,
			b.Archive.Cluster, own), "use a backup of this cluster")
	}
	clients, err := t.client.ClientsOf(v, groups)
	if err != nil {
		return err
	}
	if err := t.verifyAll(ctx, b, clients, yes); err != nil {
		return err
	}
	if !yes {
		plan := fmt.Sprintf("replace the state of %s by the backup %s%s. What they have now is "+
			"lost, unless you back it up first", verdicts.Some(groups, len(groups)), b.name, b.when())
		if others := len(v.Groups) - len(groups); others > 0 {
			plan += ". That leaves " + cli.CountGroups(others) + " unchanged"
		}
		return t.output.Planned(plan)
	}
	return t.uploadAll(ctx, b, clients, false, func(one *backupfile.Backup) error {
		_, err := uploadOnce(one).send(ctx, clients[one.Group], t.hold.parameters())
		return err
	})
}

// choose returns the groups to restore from an archive: the single group named by the first argument or, if that is
// empty, all groups that are not excluded.
func (b *Input) choose(only raft.GroupID, except []string) ([]raft.GroupID, error) {
	groups, err := cli.Without(b.Archive.Groups, except)
	switch {
	case err != nil || only == "":
		return groups, err
	case slices.Contains(groups, only):
		return []raft.GroupID{only}, nil
	}
	return nil, cli.Failed(fmt.Errorf("%s has no group %q", b.name, only), "tar -tf FILE lists its "+
		"groups; in a cluster, --from restores one of them under another name")
}

func uploadOnce(b *backupfile.Backup) *upload {
	return &upload{backup: &Input{Backup: b}, size: -1}
}

// verifyAll verifies the chosen groups of an archive. It does nothing if the archive comes from a pipe and a restore
// will follow, because a pipe can be read only once.
func (t *restorer) verifyAll(
	ctx context.Context, b *Input, chosen map[raft.GroupID]*remote.Client, yes bool,
) error {
	if yes && b.file == nil {
		return nil
	}
	verify := func(one *backupfile.Backup) error { return store.VerifyExport(one) }
	_, err := t.eachBackup(ctx, b, chosen, "verified", verify)
	switch {
	case errors.As(err, new(*cli.Failure)):
		return cli.InContext(err)
	case err != nil:
		return Unusable(b.name, err)
	}
	t.ownGroupOnly = false // eachBackup has checked every group
	return nil
}

// uploadAll restores each chosen group, and continues after failures. Pass prepared=true if the cluster was already
// modified, so that errors report this.
func (t *restorer) uploadAll(
	ctx context.Context, b *Input, to map[raft.GroupID]*remote.Client, prepared bool,
	restore func(*backupfile.Backup) error,
) (err error) {
	if b.file != nil {
		if b, err = b.reopen(ctx); err != nil {
			return err
		}
		defer b.Close()
	}
	var mu sync.Mutex
	var changed bool
	var first error
	var left []raft.GroupID
	done, err := t.eachBackup(ctx, b, to, "restored", func(one *backupfile.Backup) error {
		err := restore(one)
		mu.Lock()
		defer mu.Unlock()
		changed = changed || err == nil || cli.InContext(err).Changed != "no"
		if err == nil || ctx.Err() != nil {
			return err
		}
		left = append(left, one.Group)
		if first == nil {
			first = fmt.Errorf("group %s: %w", one.Group, err)
		}
		fmt.Fprintf(t.output.Messages, "the restore of %s has failed: %s\n", one.Group, cli.Printable(err.Error()))
		return nil
	})
	done, err = done-len(left), cmp.Or(err, first)
	if err == nil {
		return t.output.Print(map[string]any{"restored": true, "groups": done},
			"done. Restored "+cli.CountGroups(done)+t.hold.Note())
	}
	f := cli.InContext(err)
	slices.Sort(left)
	if len(left) > 1 {
		f.Text = verdicts.Some(left, len(left)) + " failed; " + f.Text
	}
	if prepared || changed {
		f.Text += fmt.Sprintf(". Restored so far: %d of %s", done, cli.CountGroups(len(to)))
		f.Changed, f.Code = "maybe", cli.ExitUnknown
		f.Next = "keep the writers stopped, remove the cause, and repeat the command; " +
			"--except leaves a group out"
	}
	return f
}

// eachBackup passes the backup of each chosen group in the archive to the callback, and returns how many calls
// succeeded. It stops at a backup that needs --hold.
func (t *restorer) eachBackup(
	ctx context.Context, b *Input, chosen map[raft.GroupID]*remote.Client, verb string,
	use func(*backupfile.Backup) error,
) (int, error) {
	var m groupMeter
	defer t.output.ShowProgress(ctx, m.line(verb, len(chosen)))()
	err := b.Archive.Each(func(one *backupfile.Backup) (err error) {
		if chosen[one.Group] == nil {
			return nil
		}
		if err := t.checkHold(ctx, one, chosen[one.Group]); err != nil {
			return err
		}
		one.Reader = io.TeeReader(one.Reader, &m.bytes)
		if err = use(one); err == nil {
			m.groups.Add(1)
		}
		return err
	})
	return int(m.groups.Load()), err
}
