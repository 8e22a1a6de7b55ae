package datadir

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/disk/boltopen"
	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// The subdirectories of a data directory.
const (
	logDir      = "log"
	snapshotDir = "snapshot"
	stateDir    = "typed-state"
)

// Dir is the data directory of a member.
type Dir struct {
	Path string
	// Member is the expected owner of the directory. If Member.Group is "", OpenLog accepts the log of any group.
	Member transport.Member
	Keep   int // how many snapshots to keep
	Logger *slog.Logger
	// Covered, if not nil, returns the last index of a group's newest undamaged snapshot. See
	// [logmanager.SegmentOptions].
	Covered func(raft.GroupID) raft.Index
	// Archive, if not nil, is the archive of the log.
	Archive *logarchive.Archive
	// ReadOnly means that the log and the snapshots are never modified. See [vfs.ReadOnly].
	ReadOnly bool
	// Files is the file system of the log and the snapshots. If it is nil, the operating system's is used.
	Files vfs.FS
	// Hosted is true if Path is one group's subdirectory in the data directory of a Host; see [GroupPath]. Such a
	// subdirectory is created on first use, and has no lock of its own.
	Hosted bool
	// Synced makes OpenSnapshots skip the fsync of the snapshot directory. Set it only if [Dir.SyncGroups] has synced
	// that directory, and no snapshot has been added since.
	Synced bool

	// Places is set only for the tools that work on a stopped member. They look for each place that is not given.
	Places Places
	// Bolt, if set, lets those tools open bbolt logs, and look into the directory's files for logs that no record names. Only
	// a separate program may set it: closing a file drops the POSIX locks that the process has on it, such as SQLite's.
	Bolt boltopen.Opener

	// hostHints has the commit hints of a stopped Host, which are read once for all its groups.
	hostHints CommitHints
}

// StatePath returns the directory in which a member keeps the Maps of package typed, if it keeps them on disk. It
// returns "" if d has no Path.
func (d Dir) StatePath() string {
	if d.Path == "" {
		return ""
	}
	return filepath.Join(d.Path, stateDir)
}

// HasState reports whether there are files in [Dir.StatePath].
func (d Dir) HasState() bool {
	if d.Path == "" {
		return false
	}
	names, _ := d.files().List(d.StatePath())
	return slices.ContainsFunc(names, isData)
}

// isData reports whether a file in one of a member's directories may belong to the member.
func isData(name string) bool { return name != "lost+found" && !strings.HasPrefix(name, ".") }

func (d Dir) files() vfs.FS {
	switch {
	case d.Files != nil:
		return d.Files
	case d.ReadOnly:
		return vfs.ReadOnly()
	}
	return vfs.OS()
}

// replaceFile atomically and durably replaces a file at the top of the directory.
func (d Dir) replaceFile(base string, data []byte) error {
	files, name := d.files(), filepath.Join(d.Path, base)
	_ = files.Remove(name + ".new") // a crash may have left this file; if it can't be removed, Create fails
	f, err := files.Create(name + ".new")
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := files.Rename(name+".new", name); err != nil {
		return err
	}
	return files.SyncDir(d.Path)
}

// loadFile decodes the first maxBytes of a file at the top of the directory. It returns the zero value if there is no such file.
func (d Dir) loadFile[T any](base string, maxBytes int64, decode func([]byte) (T, error)) (T, error) {
	var none, value T
	name := filepath.Join(d.Path, base)
	f, err := d.files().OpenRead(name)
	if errors.Is(err, os.ErrNotExist) {
		return none, nil
	} else if err != nil {
		return none, err
	}
	data, err := io.ReadAll(io.NewSectionReader(f, 0, maxBytes))
	if err = errors.Join(err, f.Close()); err == nil {
		value, err = decode(data)
	}
	if err != nil {
		return none, fmt.Errorf("read %s: %w", name, err)
	}
	return value, nil
}

// HasLog reports whether a log may have been created in the directory.
func (d Dir) HasLog() bool {
	_, err := d.files().List(filepath.Join(d.Path, logDir))
	return !errors.Is(err, os.ErrNotExist)
}

// OpenLog opens the log, and creates it if it does not exist. It fails if the log belongs to another group. Without
// that check, the member would find no entries for its own group, and silently start with an empty log.
func (d Dir) OpenLog() (*logmanager.Segments, error) {
	open := logmanager.OpenDir
	if d.ReadOnly || d.Files != nil {
		open = func(dir string, o logmanager.SegmentOptions) (*logmanager.Segments, error) {
			return logmanager.OpenSegments(d.files(), dir, o)
		}
	}
	s, err := open(d.logPath(), logmanager.SegmentOptions{
		Cluster: d.Member.Cluster, Peer: d.Member.ID, Logger: d.Logger, Covered: d.Covered, Archive: d.Archive,
		Holder: fmt.Sprintf("member %s of group %s", d.Member.ID, d.Member.Group),
	})
	if err != nil {
		return nil, fmt.Errorf("open the log: %w", err)
	}
	groups, mine := s.Groups(), d.Member.Group
	if mine != "" && len(groups) > 0 && !slices.Contains(groups, mine) {
		err := fmt.Errorf("open the log: %w: %s belongs to group %s, not %s", raft.ErrWrongCluster,
			d.Path, groups[0], mine)
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// OpenSnapshots opens the snapshots, and creates their directory if it does not exist.
func (d Dir) OpenSnapshots() (*snapshot.Files, error) {
	files, dir := d.files(), d.snapshotPath()
	if d.Places != (Places{}) {
		// A program that opens a store itself may have left out the cluster.
		if cluster, _, err := snapshot.OwnerOf(dir); err == nil && (cluster == "" || d.Member.Cluster == "") {
			d.Member.Cluster = cluster
		}
	}
	if d.Hosted {
		files = vfs.Lazy(files, dir)
	}
	if d.Synced {
		p := &presynced{FS: files, dir: dir}
		defer p.open.Store(true)
		files = p
	}
	s, err := snapshot.Open(files, dir, snapshot.Options{
		Cluster: d.Member.Cluster, Group: d.Member.Group, Peer: d.Member.ID,
		Keep: d.Keep, Logger: d.Logger,
	})
	if err != nil {
		return nil, fmt.Errorf("open the snapshots: %w", err)
	}
	return s, nil
}

// Export writes the newest undamaged snapshot that has a state to w. It reads the given store, or, if that is nil, the
// snapshots of the directory.
func (d Dir) Export(given snapshot.Store, w io.Writer) (meta raft.SnapshotMeta, err error) {
	if given != nil {
		return d.export(given, location.Of(given).Place.String(), w)
	}
	if _, err := os.Stat(d.Path); err != nil {
		return meta, err
	}
	d.ReadOnly = true
	if record, _ := d.loadStores(); !d.locateSnapshots(record) {
		return meta, &UnlocatedError{Dir: d.Path, Snapshots: record.Snapshots}
	}
	if _, err := os.Stat(d.snapshotPath()); err != nil {
		return meta, errors.Join(fmt.Errorf("%w in %s", snapshot.ErrGone, d.Path), err)
	}
	s, err := d.OpenSnapshots()
	if err != nil {
		return meta, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	return d.export(s, d.Path, w)
}

func (d Dir) export(s snapshot.Store, where string, w io.Writer) (meta raft.SnapshotMeta, err error) {
	gone := fmt.Errorf("%w in %s", snapshot.ErrGone, where)
	for _, newest := range s.All() {
		if newest.Mark && newest.Configuration.IsWitness(d.Member.ID) {
			return meta, fmt.Errorf("%w: %s is a witness, which has no state; export from a full member",
				gone, d.Member.ID)
		}
		// A member on disk has a snapshot with a state for a while after a backup, a refill or its move to disk.
		if newest.Mark && d.HasState() {
			gone = fmt.Errorf("%w with a state in %s, because the member keeps its state on disk: run its own program with "+
				"the arguments inspect state %[2]s --backup FILE", snapshot.ErrGone, d.Path)
			continue
		}
		damage := s.Verify(newest.Last) // verify before anything is written to w
		if damage == nil {
			return newest, BackupFromStore(s, d.Member, w, func(w io.Writer) error { return s.Export(w, newest.Last) })
		}
		err = errors.Join(err, damage)
	}
	return meta, errors.Join(gone, err)
}
