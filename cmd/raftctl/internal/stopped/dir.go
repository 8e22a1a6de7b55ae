package stopped

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/backup"
	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/internal/disk/backupfile"
	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	store "github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// dirTool has what the commands below "raftctl dir" share.
type dirTool struct {
	output *cli.Output
	// group is the --group flag.
	group      string
	storeFlags []*storeFlag
	// places has the stores that those flags name for each directory among the arguments.
	places map[string]datadir.Places
}

// Command returns "raftctl dir" with its subcommands.
func Command(o *cli.Output) *cobra.Command {
	t := &dirTool{output: o, storeFlags: newStoreFlags()}
	c := &cobra.Command{Use: "dir",
		Short: "Inspect, verify, export or recover the data directory of a stopped member",
		Long: `DIR is Options.Dir of a member that does not run. Only import, and recover with --yes,
change anything there. Run these commands as the user that runs the member.

DIR may also be HostOptions.Dir of a process that runs many groups. Then status, verify, log and
recover work on all groups, or on that of --group; export needs --group.

If the program sets Options.Store or Options.Snapshots, these commands find a bbolt log inside DIR by
themselves. Name a store outside DIR with --bolt-log, --log-dir or --snapshot-dir, and also the right
one of two logs. They can't open a store that the program implements itself.`}
	c.AddCommand(
		t.inspectCommand("status DIR...", "Show which member owns the directory, and the range of its log", false),
		t.inspectCommand("verify DIR...", "Verify all data in the directory, and explain any damage", true),
		t.logCommand(), t.exportCommand(), t.recoverCommand())
	for _, sub := range c.Commands() {
		sub.Flags().StringVarP(&t.group, "group", "g", "", "the `id` of one group, if DIR has many")
	}
	c.AddCommand(t.importCommand())
	for _, sub := range c.Commands() {
		t.addStoreFlags(sub, strings.HasSuffix(sub.Use, "DIR..."))
	}
	return c
}

// directory is the result of inspecting a data directory.
type directory struct {
	Dir       string         `json:"dir"`
	Cluster   string         `json:"cluster,omitempty"`
	Group     raft.GroupID   `json:"group"`
	ID        raft.PeerID    `json:"id"`
	Witness   bool           `json:"witness,omitempty"`
	Term      raft.Term      `json:"term"`
	Vote      raft.PeerID    `json:"vote,omitempty"`
	First     raft.Index     `json:"first"`
	Last      position       `json:"last"`
	Members   string         `json:"members"`
	Snapshots []snapshotInfo `json:"snapshots"`
	Damage    []damage       `json:"damage"`
	// StateDir is the directory of the member's state on disk, which raftctl can't verify.
	StateDir string `json:"state_dir,omitempty"`
	// LogPath and SnapshotPath are set for a store that is not the default one.
	LogPath      string `json:"log_path,omitempty"`
	SnapshotPath string `json:"snapshot_path,omitempty"`
	// Notes are the warnings that the member will log when it starts on this directory.
	Notes []string `json:"notes,omitempty"`

	report *datadir.Report
}

// source returns the directory with the stores that the report is about.
func (d *directory) source() datadir.Dir {
	return datadir.Dir{Path: d.Dir, Places: d.report.Places, Bolt: boltOpener()}
}

type position struct {
	Term  raft.Term  `json:"term"`
	Index raft.Index `json:"index"`
}

// snapshotInfo describes an intact snapshot.
type snapshotInfo struct {
	Last  position `json:"last"`
	Bytes int64    `json:"bytes"`
	Files int      `json:"files"`
	// Mark is true if the snapshot has only metadata, because the state machine keeps the state itself.
	Mark bool `json:"mark,omitempty"`
}

// damage describes corrupt or missing data in a data directory.
type damage struct {
	// What describes the damage, including its file and offset.
	What  string `json:"what"`
	Costs string `json:"costs"`
	Next  string `json:"next"`
}

// inspect reads a member's data directory. If all is true, it verifies every snapshot, and the archive of the log.
func (t *dirTool) inspect(dir string, all bool) (*directory, error) {
	if err := t.checkStoresExist(dir); err != nil {
		return nil, err
	}
	var logged []string
	source := t.dataDir(dir)
	source.Logger = slog.New(&notes{list: &logged})
	r, err := source.Inspect(all)
	if err != nil {
		return nil, dirFailure(dir, err)
	}
	d := newDirectory(dir, r)
	d.Notes = logged
	return d, nil
}

func newDirectory(dir string, r *datadir.Report) *directory {
	d := &directory{Dir: dir, Snapshots: []snapshotInfo{}, Damage: []damage{}}
	d.report, d.Cluster, d.Group, d.ID = r, r.Member.Cluster, r.Member.Group, r.Member.ID
	d.Term, d.Vote, d.First = r.HardState.Term, r.HardState.Vote, r.First
	d.Last, d.Members, d.Witness = position(r.Last), r.Configuration.String(), r.Witness()
	d.StateDir, d.LogPath, d.SnapshotPath = r.StateDir, r.Places.Log.Path, r.Places.Snapshots.Path
	for _, s := range r.Snapshots {
		// Don't list a witness's snapshots, because they contain only metadata.
		if !d.Witness {
			d.Snapshots = append(d.Snapshots, snapshotInfo{position(s.Last), s.Bytes, s.Files, s.Mark})
		}
	}
	d.explainDamage(r)
	return d
}

// dirFailure explains why a directory can't be used.
func dirFailure(dir string, err error) error {
	_, isExplained := errors.AsType[*cli.Failure](err)
	switch {
	case isExplained:
		return err
	case datadir.CantOpenLog(err):
		return unopenedFailure(err)
	case errors.Is(err, vfs.ErrLocked):
		return cli.Failed(err, "a running member has "+dir+": stop it first, or use the commands for "+
			"running members")
	case errors.Is(err, fs.ErrNotExist):
		return cli.Failed(err, "DIR is the directory in Options.Dir of a member, with log and snapshot in it; "+
			adviceForUnrecordedLog)
	case errors.Is(err, fs.ErrPermission):
		return cli.Failed(err, "run raftctl as the user that runs the member")
	}
	return cli.Failed(err, "")
}

const startEmpty = "keep the directory elsewhere, and start this member with an empty one: the " +
	"others bring it up to date. If no majority of the voters has its log, see raftctl dir recover"

func (d *directory) explainDamage(r *datadir.Report) {
	if err := r.LogError; err != nil {
		costs := "this member does not start. Entries that exist only in its log are lost"
		if d.StateDir != "" {
			costs += ", but " + d.inspectCommand() + " gets its state on disk"
		} else if s, ok := d.newestWithState(); ok {
			costs += ", but raftctl dir export gets the state up to entry " + raft.LogID(s.Last).String()
		}
		// The error's advice is for a member that fails to start, so raftctl prints its own.
		what, _ := advice.Split(err)
		found := damage{what, costs, startEmpty}
		if r.Places.Log.Kind != "" || r.Places.Snapshots.Kind != "" {
			found.Next += ". An empty member also has empty stores in Options.Store and Options.Snapshots"
		}
		if hint := d.adviceIfElsewhere(); hint != "" {
			found = damage{"there is no log in the directory; " + hint, "otherwise, " + costs, "otherwise, " + startEmpty}
		}
		d.Damage = append(d.Damage, found)
	}
	if err := r.ForeignError; err != nil {
		what, next := advice.Split(err)
		d.Damage = append(d.Damage, damage{what, "this member does not start, and can't be recovered", next})
	}
	if err := r.CoveredError; err != nil {
		what, _ := advice.Split(err)
		d.Damage = append(d.Damage, damage{what, "nothing: a snapshot covers these entries",
			"start the member, and look at the disk"})
	}
	for _, err := range r.SnapshotErrors {
		found := damage{err.Error(), "nothing: there is another snapshot, or the log has all entries",
			"start the member, and look at the disk. The next snapshot replaces this one"}
		if r.LacksState {
			found.Costs = "this member can't lead or serve reads before it has the leader's snapshot"
		}
		d.Damage = append(d.Damage, found)
	}
	if r.LacksState && len(r.SnapshotErrors) == 0 {
		found := damage{
			fmt.Sprintf("the log begins with entry %d, and the snapshot that covers the earlier entries is missing",
				r.First), "this member can't lead or serve reads before it has the leader's snapshot",
			"copy the directory snapshot back, or start the member: it gets the leader's snapshot"}
		if hint := d.adviceIfElsewhere(); hint != "" {
			found.Next = hint + ". Otherwise " + found.Next
		}
		d.Damage = append(d.Damage, found)
	}
	d.Damage = append(d.Damage, explainArchive(r.ArchiveErrors)...)
}

// adviceIfElsewhere returns the advice for missing data that may be in a store of the program's own. Otherwise it returns "".
// A record of the snapshots' place proves nothing, because a start with the wrong options overwrites it.
func (d *directory) adviceIfElsewhere() string {
	switch r := d.report; {
	case r.Folder != d.Dir:
	case errors.Is(r.LogError, fs.ErrNotExist) && r.Places.Log.Kind == "" && !r.IsRecorded:
		return adviceForUnrecordedLog
	case r.LacksState && len(r.SnapshotErrors) == 0 && r.Places.Snapshots.Kind == "":
		return adviceForUnrecordedSnapshots
	}
	return ""
}

// explainArchive describes damaged files in the archive of a log.
func explainArchive(errs []error) (found []damage) {
	for _, err := range errs {
		what, _ := advice.Split(err)
		found = append(found, damage{what,
			"no current data, but a recovery of an earlier moment may need these entries from another member",
			"keep the directory, and start the member. Then take a new backup, and look at the disk"})
	}
	return found
}

// String describes the directory.
func (d *directory) String() string {
	var b strings.Builder
	line := fields(&b)
	fmt.Fprintf(&b, "%s\n", d.Dir)
	line("member", "%s of group %s%s", or(d.ID, "unknown"), or(d.Group, "unknown"),
		cli.OfCluster(d.Cluster))
	if d.LogPath != "" {
		line("store", "the log is in %s", d.LogPath)
	}
	if d.SnapshotPath != "" {
		line("store", "the snapshots are in %s", d.SnapshotPath)
	}
	if d.Witness {
		line("witness", "it keeps the log, and has no state")
	}
	if d.report.LogError == nil {
		voted := ", voted for nobody"
		if d.Vote != "" {
			voted = ", voted for " + string(d.Vote)
		}
		line("term", "%d%s", d.Term, voted)
		line("log", "entries %d to %d, the last one is %v (term/index)", d.First, d.Last.Index,
			raft.LogID(d.Last))
		line("members", "%s", d.Members)
		if d.givenUp() {
			line("stopped", "the group was recovered without this member; see docs/RUNBOOK.md#a-lost-majority-has-started-again")
		}
	}
	for _, s := range d.Snapshots {
		size := fmt.Sprintf("%d bytes", s.Bytes)
		if s.Mark {
			size += ", without the state"
		}
		line("snapshot", "up to %v, %s", raft.LogID(s.Last), size)
	}
	if note := d.stateNote(); note != "" {
		line("state", "%s", note)
	}
	describeDamage(&b, d.Notes, d.Damage)
	return strings.TrimRight(b.String(), "\n")
}

// fields returns a function that writes a line with a name and a value.
func fields(w io.Writer) func(name, format string, args ...any) {
	return func(name, format string, args ...any) {
		fmt.Fprintf(w, "  %-10s%s\n", name, fmt.Sprintf(format, args...))
	}
}

func describeDamage(w io.Writer, logged []string, found []damage) {
	line := fields(w)
	for _, n := range logged {
		line("at start", "%s", n)
	}
	for _, f := range found {
		line("DAMAGE", "%s", f.What)
		line("", "costs: %s", f.Costs)
		line("", "what to do: %s", f.Next)
	}
	if len(found) == 0 {
		line("damage", "none found")
	}
}

func or[T ~string](s, without T) T {
	if s == "" {
		return without
	}
	return s
}

func (t *dirTool) inspectCommand(use, short string, all bool) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: cobra.MinimumNArgs(1),
		RunE: cli.Action(func(_ context.Context, dirs []string) error {
			var list []fmt.Stringer
			// This error only sets the exit code if a directory is damaged. The printed report has the details.
			var damaged error
			var text []string
			for _, dir := range dirs {
				d, found, err := t.inspectAny(dir, all)
				if err != nil {
					return err
				}
				if len(found) > 0 && damaged == nil {
					damaged = &cli.Failure{Text: "data is damaged or missing in " + dir, Changed: "no",
						Next: "see above", Code: cli.ExitDamage}
				}
				list, text = append(list, d), append(text, d.String())
			}
			return errors.Join(t.output.Print(list, strings.Join(text, "\n\n")), damaged)
		})}
}

func (t *dirTool) exportCommand() *cobra.Command {
	var diverged bool
	c := &cobra.Command{Use: "export DIR FILE", Args: cobra.ExactArgs(2),
		Short: "Write the newest intact snapshot to a new file, as a backup",
		Long: `What was applied after that snapshot is missing in the backup. If the member can be started,
use raftctl backup. - as FILE is the standard output.

If the member keeps its state on disk, use its own program: PROGRAM inspect state DIR --backup FILE.`,
		RunE: cli.Action(func(_ context.Context, args []string) error {
			d, err := t.inspectSnapshots(args[0], false)
			if err != nil {
				return err
			}
			if d.Witness {
				return cli.Failed(fmt.Errorf("%s is the directory of a witness, which has no state", args[0]),
					"export from a full member")
			}
			saved, hasState := d.newestWithState()
			if !hasState && d.StateDir != "" {
				return cli.Failed(fmt.Errorf("%s has its state on disk, which only the member's own program can read", args[0]),
					"run "+d.inspectCommand()+", or start the member and use raftctl backup")
			}
			if len(d.Snapshots) == 0 {
				return &cli.Failure{Text: args[0] + " has no intact snapshot", Changed: "no", Code: cli.ExitDamage,
					Next: strings.TrimSuffix("start the member and use raftctl backup, or export from another member; "+
						d.adviceIfElsewhere(), "; ")}
			}
			if d.diverged() && !diverged {
				return cli.Failed(fmt.Errorf("%s: %w", args[0], raft.ErrDiverged),
					"export from another member, or add --diverged")
			}
			from := d.source()
			from.Path, from.Member = d.report.Folder, transport.Member{Cluster: d.Cluster, Group: d.Group, ID: or(d.ID, "unknown")}
			err = backup.Write(t.output, args[1], func(w io.Writer) error {
				_, err := from.Export(nil, w)
				if err != nil {
					return dirFailure(args[0], err)
				}
				return nil
			})
			if err == nil {
				t.reportLeftOut(d, saved.Last.Index)
			}
			return err
		})}
	backup.DivergedFlag(c, &diverged)
	return c
}

// diverged reports whether the member's state is known to differ from that of the majority.
func (d *directory) diverged() bool {
	return slices.Contains(d.report.Configuration.Verification.Diverged, d.ID)
}

func (t *dirTool) importCommand() *cobra.Command {
	var id, group, cluster string
	var voters, learners []string
	var hold backup.Hold
	c := &cobra.Command{Use: "import DIR FILE", Args: cobra.ExactArgs(2),
		Short: "Create the data directory of a member of a new group from a backup",
		Long: `Stop all members of the old group first, for good. Then run this once for each member of the
new group: with the same backup and the same --voter, --learner and --hold everywhere, and its own --id.
FILE may be compressed with gzip. - is the standard input. Add a witness afterwards, with
raftctl add --witness.

If the program sets Options.Store or Options.Snapshots, name the same stores with --bolt-log,
--log-dir and --snapshot-dir. They are created.

A typed backup needs --hold=false if the new group replaces the old one: it then rings the backup's
alarms, and delivers its events. To try a backup, add --hold instead. You need not stop the old group
then, if the new one has other addresses: members find each other by those in --voter and --learner.
If the two groups meet, they refuse each other.`,
		Example: `  raftctl dir import /data/n1 backup --hold=false --id n1 --voter n1=10.0.0.1:7000 --voter n2=10.0.0.2:7000`,
		RunE: cli.Action(func(ctx context.Context, args []string) error {
			first, badVoters := message.SplitPeers(voters)
			others, badLearners := message.SplitPeers(cli.Items(learners...))
			if err := errors.Join(badVoters, badLearners); err != nil {
				return cli.Failed(err, "correct --voter and --learner")
			}
			b, err := backup.Open(ctx, args[1])
			if err != nil {
				return err
			}
			defer b.Close()
			if b.Archive != nil {
				return cli.Failed(fmt.Errorf("%s is the backup of many groups", args[1]), fmt.Sprintf("a cluster needs no import: "+
					"start the program with an empty directory and the cluster id %q, and run raftctl restore %s --hold=false --yes against it. "+
					"To only try the backup, start one process without seeds, and use --hold instead. On Hosts, start the groups "+
					"empty and use raftctl restore, or unpack it with tar and import one group", b.Archive.Cluster, args[1]))
			}
			ofCluster, ofGroup := b.Cluster, b.Group
			o := node.Options{Dir: args[0], ID: raft.PeerID(id),
				Cluster: cmp.Or(cluster, ofCluster), Group: cmp.Or(raft.GroupID(group), ofGroup),
				Peers: first, Learners: others}
			hold.Observe(b.Backup)
			export, err := store.RenameExport(b, o.Cluster, o.Group)
			if err != nil {
				return cli.Failed(err, "correct --cluster and --group")
			}
			if hold.On {
				if export, err = store.HoldExport(export); errors.Is(err, errors.ErrUnsupported) {
					return cli.Failed(err, "leave out --hold, and keep the program itself from acting")
				} else if err != nil {
					return backup.Unusable(args[1], err)
				}
			} else if hold.IsGiven() {
				export = node.Act(export)
			}
			renamed := ""
			if o.Cluster != ofCluster || o.Group != ofGroup {
				renamed = fmt.Sprintf(" of cluster %q, group %q, renamed to cluster %q, group %q",
					ofCluster, ofGroup, o.Cluster, o.Group)
			}
			var meta raft.SnapshotMeta
			target := t.dataDir(args[0])
			target.Member = transport.Member{Cluster: o.Cluster, Group: o.Group, ID: o.ID}
			err = withNewStores(target, func(s datadir.Stores) (err error) {
				o.Store, o.Snapshots = s.Log, s.Snapshots
				meta, err = node.Import(o, export)
				return err
			})
			if errors.Is(err, backupfile.ErrNeedsAnswer) {
				return backup.HoldRequired()
			}
			if err != nil {
				return dirFailure(args[0], err)
			}
			return t.output.Print(map[string]any{"dir": args[0], "last": position(meta.Last)},
				fmt.Sprintf("done. %s has the state up to entry %v%s. Import the same backup for the other "+
					"members, then start all of them", args[0], meta.Last, renamed+hold.Note()))
		})}
	backup.HoldFlag(c, &hold)
	f := c.Flags()
	f.StringVar(&id, "id", "", "the id of the member that will use the directory")
	f.StringVar(&group, "group", "", "name of the new group (default: as in the backup)")
	f.StringVar(&cluster, "cluster", "", "name of the new cluster (default: as in the backup)")
	f.StringArrayVar(&voters, "voter", nil, "a voter of the new group, as `ID=HOST:PORT`")
	f.StringArrayVar(&learners, "learner", nil, "a learner of the new group, as `ID=HOST:PORT`")
	_, _ = c.MarkFlagRequired("id"), c.MarkFlagRequired("voter")
	return c
}

// notes is a slog.Handler that collects warnings.
type notes struct{ list *[]string }

func (n *notes) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelWarn }

func (n *notes) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	r.Attrs(func(a slog.Attr) bool {
		text += fmt.Sprintf(", %s %s", a.Key, a.Value)
		return true
	})
	*n.list = append(*n.list, text)
	return nil
}

func (n *notes) WithAttrs([]slog.Attr) slog.Handler { return n }
func (n *notes) WithGroup(string) slog.Handler      { return n }
