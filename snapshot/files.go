package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// Options identify the owner of a store's snapshots, and set how many are kept.
type Options struct {
	// Cluster is the id of the cluster that the snapshots belong to. It may be empty.
	Cluster string
	Group   raft.GroupID // snapshots of another cluster or group are rejected
	Peer    raft.PeerID  // this member; recorded in the snapshots that it takes
	Keep    int          // how many snapshots Collect keeps, default 2
	Logger  *slog.Logger // by default, nothing is logged
}

// Files is the default [Store]. It keeps one group's snapshots, each in its own subdirectory.
type Files struct {
	// temp is the file system that Close discards. It is nil unless the store is from OpenTemp.
	temp *vfs.TempFS

	locationHandle
	logGuard *logs.Guard
	files    vfs.FS
	// sources is the file system from which a state machine adds files to a snapshot.
	sources  vfs.FS
	dir      string
	o        Options
	lock     io.Closer
	problems []error // the corruption that Open found

	leftovers leftovers
	// linked describes the files of the newest snapshot that has had any; see linked.go.
	linked atomic.Pointer[linkedFiles]

	// changes serializes publishing a snapshot, removing one, and starting a download. Lock it before mu.
	changes   sync.Mutex
	mu        sync.Mutex   // guards the following fields; never held during I/O
	published []*published // newest first
	// writing is set while a new snapshot is being written.
	writing bool
	// installing is set while a snapshot is being downloaded.
	installing bool
	// staged counts the calls of Stage, to give each temporary copy of a backup a unique directory name.
	staged int
	// copyAll makes snapshots copy files instead of hard-linking them; see stopLinking.
	copyAll bool
}

// published is a complete snapshot on disk.
type published struct {
	last     raft.LogID
	name     string    // the name of the snapshot's directory
	manifest *manifest // nil if the manifest was unreadable when the store was opened
	damaged  bool
	// users is a reference count. The snapshot is not removed while it is positive.
	users    int
	servedAt time.Duration // when a chunk was last requested, or negative if never

	// path and starts are set only for the temporary copy of a backup ([Staged]). Such a copy concatenates all snapshot
	// files into the one file at path, where file i begins at offset starts[i].
	path   string
	starts []int64
}

// OpenDir opens the store in dir, which it creates if necessary, and locks it for this process.
// Damaged snapshots stay where they are and are not used; see [Files.Problems].
func OpenDir(dir string, o Options) (*Files, error) { return Open(vfs.OS(), dir, o) }

// OpenTemp returns an empty store whose files are in dir but have no names, to convert a backup. Nothing in it is durable. The
// files end with [Files.Close], or with the process. OpenTemp fails if it can't create files in dir.
func OpenTemp(dir string, o Options) (*Files, error) {
	temp, err := vfs.NewTempFS(dir)
	if err != nil {
		return nil, failed("create a temporary file", err)
	}
	f, err := Open(temp, "temporary", o)
	if err != nil {
		temp.Close()
		return nil, err
	}
	f.temp = temp
	return f, nil
}

// FS is the file system that a store uses. [OpenDir] uses the operating system's. Tests of this module pass [Open] an
// in-memory file system that simulates power loss and I/O errors.
type FS = vfs.FS

// Open is [OpenDir] on any file system.
func Open(files FS, dir string, o Options) (*Files, error) {
	err := errors.Join(raft.ValidateCluster(o.Cluster), o.Group.Validate(), o.Peer.Validate())
	if err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	if o.Keep < 0 {
		return nil, fmt.Errorf("snapshot: Keep is %d, need 1 or more, or 0 for the default", o.Keep)
	}
	if o.Keep == 0 {
		o.Keep = 2
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	var guard *logs.Guard
	o.Logger, guard = logs.Guarded(o.Logger)
	f := &Files{logGuard: guard, files: files, sources: files, dir: dir, o: o}
	location.Set(&f.locationHandle, f.describe)
	if err := files.MkdirAll(dir); err != nil {
		return nil, failed("create "+dir, err)
	}
	f.lock, err = files.Lock(path.Join(dir, lockName), "peer "+string(o.Peer))
	if err != nil {
		return nil, failed("lock", err)
	}
	if err := f.scan(); err != nil {
		guard.Close(context.Background())
		return nil, errors.Join(err, f.lock.Close())
	}
	return f, nil
}

// scan loads the list of complete snapshots, and removes an earlier process's temporary directories.
func (f *Files) scan() error {
	// The previous process may have been killed just after it renamed a snapshot into place. Make that rename durable
	// before the member relies on the snapshot.
	if err := f.files.SyncDir(f.dir); err != nil {
		return failed("sync "+f.dir, err)
	}
	names, others, err := f.listOwn()
	if err != nil {
		return err
	}
	if len(others) > 0 {
		f.o.Logger.Warn("snapshot: ignored files that are not part of a snapshot; move them elsewhere",
			"dir", f.dir, "count", len(others), "first", others[0])
	}
	for _, name := range names {
		f.copyAll = f.copyAll || name == copyAllName
		if strings.HasPrefix(name, newPrefix) || strings.HasPrefix(name, oldPrefix) {
			if err := f.removeTree(path.Join(f.dir, name)); err != nil {
				f.o.Logger.Warn("snapshot: can't remove a directory that is no longer needed; delete it "+
					"to free its space", "dir", path.Join(f.dir, name), "error", err)
			}
			continue
		}
		if name == guardName {
			if err := f.remove(name); err != nil {
				f.o.Logger.Warn("snapshot: can't remove a directory that is no longer needed", "dir", path.Join(f.dir, name), "error", err)
			}
			continue
		}
		last, ok := parseName(publishedPrefix, name)
		if !ok {
			last, ok = parseName(markPrefix, name)
		}
		if !ok || (name != publishedName(last, false) && name != publishedName(last, true)) {
			continue
		}
		snap := &published{last: last, name: name, servedAt: -1}
		if snap.manifest, err = f.load(last, name); err != nil {
			if !errors.Is(err, raft.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
			f.problems = append(f.problems, damageError{err, last})
			f.markDamaged(snap, err)
		}
		f.published = append(f.published, snap)
	}
	slices.SortFunc(f.published, newestFirst)
	f.recallLinked()
	return nil
}

// guardName is a directory with which releases 11 to 15 kept earlier ones from opening the store. It is no snapshot.
const guardName = "mark-00000000000000000001-9999999999"

func newestFirst(a, b *published) int {
	switch {
	case a.last == b.last:
		// Reverse name order puts a full snapshot ("snap-") before a metadata-only one ("mark-").
		return strings.Compare(b.name, a.name)
	case a.last.Index > b.last.Index || (a.last.Index == b.last.Index && b.last.Less(a.last)):
		return -1
	}
	return 1
}

// load reads a snapshot's manifest and checks that its files have the right sizes.
func (f *Files) load(last raft.LogID, name string) (*manifest, error) {
	dir := path.Join(f.dir, name)
	m, err := f.readManifest(dir)
	if err != nil {
		return nil, err
	}
	if publishedName(m.last, m.mark) != name {
		return nil, corrupt(path.Join(dir, manifestName), 0, "this is the manifest of "+
			publishedName(m.last, m.mark))
	}
	if err := f.checkOwner(m); err != nil {
		return nil, err
	}
	for i := range m.files {
		name := path.Join(dir, contentName(i))
		file, err := f.files.OpenRead(name)
		if err != nil {
			return nil, failed("open "+name, err)
		}
		size, err := file.Size()
		if err = errors.Join(err, file.Close()); err != nil {
			return nil, failed("get the size of "+name, err)
		}
		if size < m.files[i].Size { // a hard-linked file may be longer, because the state machine may append to it
			return nil, corrupt(name, size, fmt.Sprintf("the file ends here, it should have %d bytes",
				m.files[i].Size))
		}
	}
	return m, nil
}

func (f *Files) readManifest(dir string) (*manifest, error) {
	name := path.Join(dir, manifestName)
	file, err := f.files.OpenRead(name)
	if err != nil {
		return nil, failed("open "+name, err)
	}
	size, err := file.Size()
	var raw []byte
	if err == nil {
		raw = make([]byte, min(size, maxManifest+1))
		err = readAt(file, name, raw, 0)
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, failed("read "+name, err)
	}
	m, err := decodeManifest(raw)
	if err != nil {
		return nil, failed(name, err)
	}
	return m, nil
}

// checkOwner rejects a snapshot of another cluster or group.
func (f *Files) checkOwner(m *manifest) error {
	if m.cluster != f.o.Cluster || m.group != f.o.Group {
		return fmt.Errorf("snapshot: %w: snapshot %v is from cluster %q, group %q; this is cluster "+
			"%q, group %q", raft.ErrWrongCluster, m.last, m.cluster, m.group, f.o.Cluster, f.o.Group)
	}
	return nil
}

// Problems returns an error for each snapshot that was found damaged when the store was opened.
func (f *Files) Problems() []error { return slices.Clone(f.problems) }

// damageError is an element of [Files.Problems]. It tells a member which entries the damaged snapshot has covered.
type damageError struct {
	error
	last raft.LogID
}

func (e damageError) Unwrap() error          { return e.error }
func (e damageError) SnapshotID() raft.LogID { return e.last }

// markDamaged marks a snapshot as damaged, so that it is no longer used.
func (f *Files) markDamaged(snap *published, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !snap.damaged {
		snap.damaged = true
		f.o.Logger.Warn("snapshot: a snapshot is damaged and no longer used; check the disk",
			"group", f.o.Group, "last", snap.last.String(), "error", err)
	}
}

// noteDamage marks snap as damaged if err, which came from reading snap, reports corruption or a missing file. It
// returns err.
func (f *Files) noteDamage(snap *published, err error) error {
	if errors.Is(err, raft.ErrCorrupt) || errors.Is(err, fs.ErrNotExist) {
		f.markDamaged(snap, err)
	}
	return err
}

// find returns the intact snapshot that ends at the given entry, or nil. The caller holds f.mu.
func (f *Files) find(last raft.LogID) *published {
	for _, snap := range f.published {
		if snap.last == last && !snap.damaged {
			return snap
		}
	}
	return nil
}

// acquireSuperseding returns an intact snapshot that makes the one described by m redundant, or nil. A metadata-only
// snapshot can't stand in for a full one. The caller must release the result.
func (f *Files) acquireSuperseding(m *manifest) *published {
	f.mu.Lock()
	defer f.mu.Unlock()
	snap := f.find(m.last)
	if snap == nil || (snap.manifest.mark && !m.mark) {
		return nil
	}
	snap.users++
	return snap
}

// acquire returns the snapshot that ends at the given entry, and prevents its removal until Files.release is called.
func (f *Files) acquire(last raft.LogID) (*published, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	snap := f.find(last)
	if snap == nil {
		return nil, fmt.Errorf("snapshot %v: %w", last, ErrGone)
	}
	snap.users++
	return snap, nil
}

func (f *Files) release(snap *published) {
	f.mu.Lock()
	defer f.mu.Unlock()
	invariant.Check(snap.users > 0, "a snapshot is released once for each use",
		uint64(snap.last.Index))
	snap.users--
}

// Newest describes the newest intact snapshot.
func (f *Files) Newest() (raft.SnapshotMeta, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, snap := range f.published {
		if !snap.damaged {
			return snap.manifest.meta(), true
		}
	}
	return raft.SnapshotMeta{}, false
}

// All describes all intact snapshots, newest first.
func (f *Files) All() (all []raft.SnapshotMeta) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, snap := range f.published {
		if !snap.damaged {
			all = append(all, snap.manifest.meta())
		}
	}
	return all
}

// Verify reads a whole snapshot, and checks its checksums.
func (f *Files) Verify(last raft.LogID) error {
	snap, err := f.acquire(last)
	if err != nil {
		return err
	}
	defer f.release(snap)
	return f.noteDamage(snap, f.verify(snap))
}

func (f *Files) verify(snap *published) error {
	m, err := f.load(snap.last, snap.name)
	if err != nil {
		return err
	}
	if !bytes.Equal(m.raw, snap.manifest.raw) {
		return corrupt(path.Join(f.dir, snap.name, manifestName), 0,
			"the file was replaced")
	}
	return f.contents(snap, func([]byte) error { return nil })
}

// contents calls yield with every chunk of every file, verified and in order.
func (f *Files) contents(snap *published, yield func(chunk []byte) error) error {
	var buf []byte
	for i := range snap.manifest.files {
		in, err := f.open(snap, i)
		if err != nil {
			return err
		}
		for c := 0; c < in.chunks() && err == nil; c++ {
			if buf, err = in.read(c, buf); err == nil {
				err = yield(buf)
			}
		}
		if err = errors.Join(err, in.file.Close()); err != nil {
			return err
		}
	}
	return nil
}

// open opens file i of a snapshot.
func (f *Files) open(snap *published, i int) (*chunkReader, error) {
	name, start := path.Join(f.dir, snap.name, contentName(i)), int64(0)
	if snap.path != "" {
		name, start = snap.path, snap.starts[i]
	}
	in, err := newChunkReader(f.files, name, start, &snap.manifest.files[i])
	return in, failed("open "+name, err)
}

// Close releases the store's lock.
func (f *Files) Close() error {
	if f.temp != nil {
		defer f.temp.Close()
	}
	defer f.logGuard.Close(context.Background())
	return failed("unlock", f.lock.Close())
}
