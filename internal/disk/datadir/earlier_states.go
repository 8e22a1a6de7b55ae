package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// EarlierStates is the directory with the earlier versions of a member's state on disk, which only "inspect" loads. Each is a
// data directory without a log. It has hard links to the store's files, and a copy of the metadata-only snapshot of that time.
type EarlierStates struct {
	Path   string
	member transport.Member
}

// EarlierStates returns the directory of the member's earlier states, which need not exist.
func (d Dir) EarlierStates() EarlierStates {
	return EarlierStates{d.StatePath() + ".earlier", d.Member}
}

func (e EarlierStates) named(name string) Dir {
	return Dir{Path: filepath.Join(e.Path, name), Member: e.member, ReadOnly: true}
}

// At returns the read-only directory for the snapshot with the given last entry.
func (e EarlierStates) At(last raft.LogID) Dir {
	return e.named(fmt.Sprintf("%d-%d", uint64(last.Index), uint64(last.Term)))
}

// incomplete is the name of a subdirectory while it is being filled or emptied.
const incomplete = "incomplete"

// List returns the snapshots of the earlier states, oldest first. It leaves out those that it can't read.
func (e EarlierStates) List() (all []raft.SnapshotMeta) {
	entries, _ := os.ReadDir(e.Path)
	for _, entry := range entries {
		d := e.named(entry.Name())
		store, err := d.OpenSnapshots()
		if err != nil {
			continue
		}
		if meta, ok := store.Newest(); ok && e.At(meta.Last).Path == d.Path {
			all = append(all, meta)
		}
		_ = store.Close() // it was only read
	}
	slices.SortFunc(all, func(a, b raft.SnapshotMeta) int { return cmp.Compare(a.Last.Index, b.Last.Index) })
	return all
}

// EarlierBytes returns the space that the removal of each of the given earlier states frees, if they are removed oldest first.
// That leaves out the files to which the store or a newer state has a link.
func (d Dir) EarlierBytes(oldestFirst []raft.SnapshotMeta) []int64 {
	newer := map[string]fs.FileInfo{}
	ownBytes := func(dir string) (sum int64) {
		_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
			// A file that can't be read has probably just been removed.
			if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && !os.SameFile(info, newer[info.Name()]) {
				newer[info.Name()] = info
				sum += info.Size()
			}
			return nil
		})
		return sum
	}
	ownBytes(d.StatePath())
	sizes := make([]int64, len(oldestFirst))
	for i, meta := range slices.Backward(oldestFirst) {
		sizes[i] = ownBytes(d.EarlierStates().At(meta.Last).Path)
	}
	return sizes
}

// LogHasOwnDisk reports whether the log is known to be on another file system than the earlier states.
func (d Dir) LogHasOwnDisk() bool {
	root, err := os.Stat(d.Path)
	if err != nil {
		return false
	}
	log, err := os.Stat(filepath.Join(d.Path, logDir))
	return err == nil && !isSameDevice(root, log)
}

// Add keeps the state of a metadata-only snapshot. The function link must create and sync the directory that it is given.
func (e EarlierStates) Add(mark snapshot.Reader, link func(dir string) error) error {
	d := e.named(incomplete)
	d.ReadOnly = false
	if err := removeEarlierState(d.Path); err != nil {
		return err
	}
	if err := link(d.StatePath()); err != nil {
		return err
	}
	if err := d.copyMark(mark); err != nil {
		return err
	}
	return os.Rename(d.Path, e.At(mark.Meta().Last).Path)
}

func (d Dir) copyMark(mark snapshot.Reader) (err error) {
	sessions, err := mark.Sessions()
	if err != nil {
		return err
	}
	store, err := d.OpenSnapshots()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	w, err := store.Create(mark.Meta())
	if err != nil {
		return err
	}
	defer w.Abort() // does nothing after Commit
	if len(sessions) > 0 {
		if err := w.AddSessions(sessions); err != nil {
			return err
		}
	}
	_, err = w.Commit()
	return err
}

// KeepOnly removes everything but the states of the given snapshots.
func (e EarlierStates) KeepOnly(snapshots []raft.SnapshotMeta) error {
	return e.removeUnless(func(dir string) bool { return e.find(snapshots, dir) >= 0 })
}

// Expire removes the states from before since, and reports whether any are left. A state that can't be read is dated by its
// directory, because the error may be temporary.
func (e EarlierStates) Expire(since time.Time) (hasMore bool, _ error) {
	listed := e.List()
	err := e.removeUnless(func(dir string) (isKept bool) {
		if i := e.find(listed, dir); i >= 0 {
			isKept = !listed[i].Time.Before(since)
		} else {
			info, err := os.Stat(dir)
			isKept = err != nil || !info.ModTime().Before(since)
		}
		hasMore = hasMore || isKept
		return isKept
	})
	return hasMore || err != nil, err
}

// find returns the position of the snapshot whose state is in dir, or -1.
func (e EarlierStates) find(snapshots []raft.SnapshotMeta, dir string) int {
	return slices.IndexFunc(snapshots, func(s raft.SnapshotMeta) bool { return e.At(s.Last).Path == dir })
}

func (e EarlierStates) removeUnless(isKept func(dir string) bool) error {
	trash := e.named(incomplete).Path
	if err := removeEarlierState(trash); err != nil {
		return err
	}
	entries, err := os.ReadDir(e.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		dir := e.named(entry.Name()).Path
		if dir == trash || isKept(dir) {
			continue
		}
		// The renaming keeps a crash from leaving half a state. It may fail on a full disk.
		if os.Rename(dir, trash) == nil {
			dir = trash
		}
		err = errors.Join(err, removeEarlierState(dir))
	}
	return err
}

// removeEarlierState removes the snapshot first, so that what may be left is not listed.
func removeEarlierState(dir string) error {
	if err := os.RemoveAll(filepath.Join(dir, snapshotDir)); err != nil {
		return err
	}
	// Windows may refuse to remove a link to a file that the store has open. Such a link takes no space. The next state
	// takes it over, or a later call removes it.
	if err := os.RemoveAll(dir); runtime.GOOS != "windows" {
		return err
	}
	return nil
}
