package datadir

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/internal/vfs"
)

// This file finds the log and the snapshots of a stopped member. It selects only data inside the member's directory. The
// directory may be a copy, and a recorded path outside it may then have another member's data, or newer data.

// Places says where a member keeps its log and its snapshots. A zero place is the default one.
type Places struct{ Log, Snapshots location.Place }

func (d Dir) logPath() string { return cmp.Or(d.Places.Log.Path, filepath.Join(d.Path, logDir)) }

func (d Dir) snapshotPath() string {
	return cmp.Or(d.Places.Snapshots.Path, filepath.Join(d.Path, snapshotDir))
}

// UnlocatedError means that the caller must say where a member's data is, or can't work on that member at all.
type UnlocatedError struct {
	Dir string
	// Logs has the place of a log that is outside the directory, or the places of several logs. The first is the one that
	// the directory's record names, if IsRecorded is set.
	Logs       []location.Place
	IsRecorded bool
	// Snapshots is zero, or the place of snapshots that are outside the directory.
	Snapshots location.Place
}

func (e *UnlocatedError) isEmpty() bool { return len(e.Logs) == 0 && e.Snapshots.Kind == "" }

// Error implements error.
func (e *UnlocatedError) Error() string {
	var facts []string
	if len(e.Logs) == 1 {
		facts = append(facts, fmt.Sprintf("keeps its log in %v (Options.Store)", e.Logs[0]))
	} else if len(e.Logs) > 1 {
		var logs []string
		for _, p := range e.Logs {
			logs = append(logs, "in "+p.String())
		}
		if e.IsRecorded {
			logs[0] += ", which it used at its last recorded start"
		}
		facts = append(facts, "has several logs: one "+strings.Join(logs, ", and one "))
	}
	if e.Snapshots.Kind != "" {
		facts = append(facts, fmt.Sprintf("keeps its snapshots in %v (Options.Snapshots)", e.Snapshots))
	}
	return fmt.Sprintf("the member of %s %s", e.Dir, strings.Join(facts, ", and "))
}

// locate fills in the places that the caller has not given. The result is nil if both are known.
func (d *Dir) locate() *UnlocatedError {
	// A record that is missing or unreadable is zero, which leaves what the files show.
	record, _ := d.loadStores()
	e := &UnlocatedError{Dir: d.Path}
	if d.Places.Log.Kind == "" {
		recorded := []location.Place{record.Log.Place}
		if record.IsNew {
			recorded = append(recorded, record.Earlier.Place)
		}
		logs := d.findLogs(recorded)
		if len(logs) > 1 || (len(logs) == 1 && !d.canUse(logs[0])) {
			e.Logs, e.IsRecorded = logs, !record.IsNew && logs[0].Is(record.Log.Place)
		} else if len(logs) == 1 && logs[0] != d.defaultPlace(logDir) {
			d.Places.Log = logs[0]
		}
	}
	if !d.locateSnapshots(record) {
		e.Snapshots = record.Snapshots
	}
	if e.isEmpty() {
		return nil
	}
	return e
}

// locateSnapshots is like locate, but only for the snapshots. It reports whether their place is known.
func (d *Dir) locateSnapshots(record storesRecord) bool {
	recorded := record.Snapshots
	if d.Places.Snapshots.Kind != "" || recorded.Kind == "" || recorded.Is(d.defaultPlace(snapshotDir)) {
		return true
	}
	if !d.canUse(recorded) {
		return false
	}
	d.Places.Snapshots = recorded
	return true
}

// canUse reports whether a place is inside the directory, and has a format that this program can open.
func (d Dir) canUse(p location.Place) bool {
	_, isInside := d.relative(p.Path)
	return isInside && (p.Kind == location.Directory || (p.Kind == location.Bolt && d.Bolt != nil))
}

// findLogs returns the logs that the directory's record names, even if their files are missing, and the other logs in the
// directory. Empty logs are left out. If all logs are empty, findLogs returns the first.
func (d Dir) findLogs(recorded []location.Place) (logs []location.Place) {
	byDefault := d.defaultPlace(logDir)
	add := func(p location.Place) {
		if p.Is(byDefault) {
			p = byDefault
		} else {
			p.Path = d.targetIfOutside(p.Path)
		}
		if p.Kind != "" && !slices.ContainsFunc(logs, p.Is) {
			logs = append(logs, p)
		}
	}
	for _, p := range recorded {
		add(p)
	}
	if hasSegments(byDefault.Path) {
		add(byDefault)
	}
	if d.Bolt != nil {
		for _, path := range d.boltFiles() {
			// A locked file can't be identified, and may be the database of a state machine. If there is no other log,
			// it serves to report the lock.
			_, _, err := d.Bolt.OwnerOf(path)
			if err == nil || (errors.Is(err, vfs.ErrLocked) && len(logs) == 0) {
				add(location.Place{Kind: location.Bolt, Path: path})
			}
		}
	}
	if len(logs) < 2 {
		return logs
	}
	used := slices.DeleteFunc(slices.Clone(logs), func(p location.Place) bool { return d.canUse(p) && d.isEmptyLog(p) })
	if len(used) == 0 {
		return logs[:1]
	}
	return used
}

// targetIfOutside returns the target of a path that symbolic links lead out of the directory, and otherwise the path.
func (d Dir) targetIfOutside(path string) string {
	target, err := filepath.EvalSymlinks(path)
	root, rootErr := filepath.EvalSymlinks(location.Absolute(d.Path))
	if _, isInside := (Dir{Path: root}).relative(target); path == "" || isInside || err != nil || rootErr != nil {
		return path
	}
	return target
}

// boltFiles returns the bbolt files in the directory and in its subdirectories, but not further down.
func (d Dir) boltFiles() (paths []string) {
	root := location.Absolute(d.Path)
	entries, _ := os.ReadDir(root) // the caller reports a directory that can't be read
	for _, e := range entries {
		path := filepath.Join(root, e.Name())
		if isBoltFile(path) {
			paths = append(paths, path)
		}
		if e.Name() == stateDir || strings.HasPrefix(e.Name(), recoveryPrefix) {
			continue
		}
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			continue
		}
		inner, _ := os.ReadDir(path)
		for _, e := range inner {
			if path := filepath.Join(path, e.Name()); isBoltFile(path) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// isBoltFile reports whether a regular file has bbolt's magic number, which follows the header of the first page.
func isBoltFile(path string) bool {
	const magicAt, magic = 16, 0xED0CDAED
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	var head [magicAt + 4]byte
	_, err = io.ReadFull(f, head[:])
	return err == nil && binary.NativeEndian.Uint32(head[magicAt:]) == magic
}

// CheckPlacesAreGiven returns an error if a new member's data would go to a default store, although the directory shows that
// its program uses another one. That program would not find the data.
func (d Dir) CheckPlacesAreGiven() error {
	given := d.Places
	e := d.locate()
	if e == nil {
		e = &UnlocatedError{Dir: d.Path}
	}
	if d.Places.Log != given.Log {
		e.Logs = []location.Place{d.Places.Log}
	}
	if d.Places.Snapshots != given.Snapshots {
		e.Snapshots = d.Places.Snapshots
	}
	if e.isEmpty() {
		return nil
	}
	return e
}

// CantOpenLog reports whether an error says that a log may be intact, but that this program can't find or read it.
func CantOpenLog(err error) bool {
	_, isUnlocated := errors.AsType[*UnlocatedError](err)
	return isUnlocated || errors.Is(err, errors.ErrUnsupported)
}

// isMissing reports whether an error of opening a log says that there is none.
func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }
