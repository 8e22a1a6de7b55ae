package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/internal/disk/backupfile"
	verdicts "github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
)

func exceptFlag(c *cobra.Command, except *[]string) {
	c.Flags().StringArrayVar(except, "except", nil,
		"if there are many groups, leave out the group with this `id`; several with commas")
}

// without returns the groups that --except does not name.
func without(groups []raft.GroupID, except []string) ([]raft.GroupID, error) {
	groups = slices.Clone(groups)
	for _, id := range slices.Compact(slices.Sorted(slices.Values(except))) {
		at, found := slices.BinarySearch(groups, raft.GroupID(id))
		if !found {
			return nil, failed(fmt.Errorf("there is no group %q", id), "correct --except")
		}
		groups = slices.Delete(groups, at, at+1)
	}
	return groups, nil
}

// clientsOf returns a client for each of the groups. Each client tries its group's leader first. clientsOf fails if one
// of the groups is not running anywhere, or if two different groups share a name.
func (c *client) clientsOf(v *view, groups []raft.GroupID) (map[raft.GroupID]*client, error) {
	addrs := map[raft.GroupID][]string{}
	var split []raft.GroupID
	for _, g := range v.groups {
		if g.split() && slices.Contains(groups, g.Group) {
			split = append(split, g.Group)
		}
		for _, r := range slices.SortedStableFunc(slices.Values(g.replicas), knowsMore) {
			if r.State != verdicts.Unstarted && r.State != verdicts.Removed {
				addrs[g.Group] = append(addrs[g.Group], r.host.addr)
			}
		}
	}
	if len(split) > 0 {
		return nil, failed(fmt.Errorf("%s: the replicas belong to different groups of the same name",
			verdicts.Some(split, len(split))),
			"name only the processes with the right data, or leave the groups out with --except")
	}
	clients := map[raft.GroupID]*client{}
	var missing []raft.GroupID
	for _, g := range groups {
		clients[g] = c.forGroup(g, addrs[g])
		if addrs[g] == nil {
			missing = append(missing, g)
		}
	}
	if len(missing) > 0 {
		return nil, failed(fmt.Errorf("no process that answers runs %s",
			verdicts.Some(missing, len(missing))),
			"have the program start them, name more addresses, or leave them out with --except")
	}
	return clients, nil
}

// groupMeter counts groups and their bytes.
type groupMeter struct {
	bytes  meter
	groups atomic.Int64
}

func (m *groupMeter) line(verb string, of int) func(context.Context) string {
	return func(context.Context) string {
		return fmt.Sprintf("%s %d of %s, %s", verb, m.groups.Load(), countGroups(of),
			mebibytes(m.bytes.Load()))
	}
}

// inContext converts err to a *failure with err's full message. It keeps the exit code and other fields of any *failure
// that err wraps.
func inContext(err error) *failure {
	out := failure{Changed: "no", code: exitFailed}
	if f, ok := errors.AsType[*failure](err); ok {
		out = *f
	}
	out.Text = err.Error()
	return &out
}

// backupFlags holds the flags of "raftctl backup".
type backupFlags struct {
	stale, partial bool
	except         []string
	keep           int
	verifyWith     string
	// diverged allows taking a backup from a member whose state differs from the majority's.
	diverged bool
}

// unheard returns the names of the processes that did not respond, or were not asked. mayHide is true if there are so
// many that a group could have all its voters among them. A backup would miss such a group without noticing.
func (v *view) unheard() (names string, mayHide bool) {
	fewest := 0 // the smallest number of voters in any group
	for _, g := range v.groups {
		if n := len(g.Voters); n > 0 && (fewest == 0 || n < fewest) {
			fewest = n
		}
	}
	missing := v.unasked()
	names = join(missing, ", ")
	// List the unreachable processes by address, because some of their IDs are unknown.
	if len(v.silent) > len(missing) {
		names = strings.Join(slices.Sorted(maps.Keys(v.silent)), ", ")
	}
	return names, max(len(missing), len(v.silent)) >= max(fewest, 1)
}

// downloadAll writes an archive of all groups of the Hosts.
func (t *taker) downloadAll(ctx context.Context, run *backupRun, flags backupFlags, w io.Writer) error {
	v, err := t.client.lookAtHosts(ctx)
	if err != nil {
		return err
	}
	dropped, gone := t.client.dropDeleted(ctx, v)
	unheard, mayHide := v.unheard()
	if mayHide && !flags.partial {
		return failed(fmt.Errorf("%s did not answer or were not named, so groups may be missing",
			unheard), "start these processes and name their addresses, or add --partial")
	}
	var groups []raft.GroupID
	for _, g := range v.groups {
		groups = append(groups, g.Group)
	}
	except := slices.DeleteFunc(items(flags.except...), func(id string) bool {
		return slices.Contains(dropped, raft.GroupID(id)) && !slices.Contains(groups, raft.GroupID(id))
	})
	if groups, err = without(groups, except); err != nil {
		return err
	}
	clients, err := t.client.clientsOf(v, groups)
	if err != nil {
		return err
	}
	if unheard != "" {
		fmt.Fprintf(t.output.messages, "warning: no answer from %s, or no address: a group that runs only "+
			"there is not in the backup\n", printable(unheard))
	}
	var m groupMeter
	defer t.output.showProgress(ctx, m.line("received", len(groups)))()
	f, isFile := w.(backupfile.File)
	sources := run.sourcesOf(groups, isFile)
	source := func(ctx context.Context, g raft.GroupID, w io.Writer) error {
		defer m.groups.Add(1)
		return sources[g].download(ctx, clients[g], io.MultiWriter(w, &m.bytes))
	}
	if isFile {
		err = backupfile.WriteArchiveFile(ctx, f, v.hosts[0].Cluster, groups, source,
			func(g raft.GroupID, cause error) backupfile.Gap {
				if sources[g].dropSender(ctx, cause) {
					m.groups.Add(-1)
					return backupfile.Again
				}
				if !gone(g) {
					return backupfile.Fatal
				}
				fmt.Fprintf(t.output.messages, "%s was deleted meanwhile, and is not in the backup\n", g)
				return backupfile.Gone
			})
	} else {
		err = backupfile.WriteArchive(ctx, w, v.hosts[0].Cluster, groups, source)
	}
	if err != nil {
		return inContext(err)
	}
	return nil
}

// restoreAll restores the groups of an archive. A file is verified before any group is changed. A pipe can be read only
// once, so its content is verified only by the receiving members.
func (t *restorer) restoreAll(ctx context.Context, b *backupInput, except []string, yes bool) error {
	groups, err := b.choose(raft.GroupID(t.client.groupID()), except)
	if err != nil {
		return err
	}
	v, err := t.client.lookAtHosts(ctx)
	if err != nil {
		return err
	}
	if own := v.hosts[0].Cluster; own != b.archive.Cluster {
		return failed(fmt.Errorf("%s is a backup of cluster %q, but the processes belong to cluster %q", b.name,
			b.archive.Cluster, own), "use a backup of this cluster")
	}
	clients, err := t.client.clientsOf(v, groups)
	if err != nil {
		return err
	}
	if err := t.verifyAll(ctx, b, clients, yes); err != nil {
		return err
	}
	if !yes {
		plan := fmt.Sprintf("replace the state of %s by the backup %s%s. What they have now is "+
			"lost, unless you back it up first", verdicts.Some(groups, len(groups)), b.name, b.when())
		if others := len(v.groups) - len(groups); others > 0 {
			plan += ". That leaves " + countGroups(others) + " unchanged"
		}
		return t.output.planned(plan)
	}
	return t.uploadAll(ctx, b, clients, false, func(one *backupfile.Backup) error {
		_, err := uploadOnce(one).send(ctx, clients[one.Group], t.hold)
		return err
	})
}

// choose returns the groups to restore from an archive: the single group named by the first argument or, if that is
// empty, all groups that are not excluded.
func (b *backupInput) choose(only raft.GroupID, except []string) ([]raft.GroupID, error) {
	groups, err := without(b.archive.Groups, except)
	switch {
	case err != nil || only == "":
		return groups, err
	case slices.Contains(groups, only):
		return []raft.GroupID{only}, nil
	}
	return nil, failed(fmt.Errorf("%s has no group %q", b.name, only), "tar -tf FILE lists its "+
		"groups; in a cluster, --from restores one of them under another name")
}

func uploadOnce(b *backupfile.Backup) *upload {
	return &upload{backup: &backupInput{Backup: b}, size: -1}
}

// verifyAll verifies the chosen groups of an archive. It does nothing if the archive comes from a pipe and a restore
// will follow, because a pipe can be read only once.
func (t *restorer) verifyAll(
	ctx context.Context, b *backupInput, chosen map[raft.GroupID]*client, yes bool,
) error {
	if yes && b.file == nil {
		return nil
	}
	verify := func(one *backupfile.Backup) error { return store.VerifyExport(one) }
	if _, err := t.eachBackup(ctx, b, chosen, "verified", verify); err != nil {
		return badBackup(b.name, err)
	}
	return nil
}

// uploadAll restores each chosen group, and continues after failures. Pass prepared=true if the cluster was already
// modified, so that errors report this.
func (t *restorer) uploadAll(
	ctx context.Context, b *backupInput, to map[raft.GroupID]*client, prepared bool,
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
		changed = changed || err == nil || inContext(err).Changed != "no"
		if err == nil || ctx.Err() != nil {
			return err
		}
		left = append(left, one.Group)
		if first == nil {
			first = fmt.Errorf("group %s: %w", one.Group, err)
		}
		fmt.Fprintf(t.output.messages, "the restore of %s has failed: %s\n", one.Group, printable(err.Error()))
		return nil
	})
	done, err = done-len(left), cmp.Or(err, first)
	if err == nil {
		return t.output.print(map[string]any{"restored": true, "groups": done},
			"done. Restored "+countGroups(done)+heldNote(t.hold))
	}
	f := inContext(err)
	slices.Sort(left)
	if len(left) > 1 {
		f.Text = verdicts.Some(left, len(left)) + " failed; " + f.Text
	}
	if prepared || changed {
		f.Text += fmt.Sprintf(". Restored so far: %d of %s", done, countGroups(len(to)))
		f.Changed, f.code = "maybe", exitUnknown
		f.Next = "keep the writers stopped, remove the cause, and repeat the command; " +
			"--except leaves a group out"
	}
	return f
}

// eachBackup passes the backup of each chosen group in the archive to the callback, and returns how many calls
// succeeded.
func (t *restorer) eachBackup(
	ctx context.Context, b *backupInput, chosen map[raft.GroupID]*client, verb string,
	use func(*backupfile.Backup) error,
) (int, error) {
	var m groupMeter
	defer t.output.showProgress(ctx, m.line(verb, len(chosen)))()
	err := b.archive.Each(func(one *backupfile.Backup) (err error) {
		if chosen[one.Group] == nil {
			return nil
		}
		one.Reader = io.TeeReader(one.Reader, &m.bytes)
		if err = use(one); err == nil {
			m.groups.Add(1)
		}
		return err
	})
	return int(m.groups.Load()), err
}
