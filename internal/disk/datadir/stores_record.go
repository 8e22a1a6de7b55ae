package datadir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/disk/location"
	"github.com/jraft-go/jraft/raft"
)

// A standalone member records in this file where its log and its snapshots are. See docs/internals/FORMAT.md.
const (
	storesFile     = "raft-stores"
	storesMagic    = "JRW1 "
	maxStoresBytes = 64 << 10
)

// storesRecord says where a member kept its data at its last start. Releases that don't know the record leave it as it is,
// so it may be outdated. It therefore never selects data by itself: it only keeps a member from founding a group, or makes
// a start or a tool refuse.
type storesRecord struct {
	Peer      raft.PeerID    `json:"peer"`
	Log       groupLog       `json:"log"`
	Snapshots location.Place `json:"snapshots"`

	// Earlier is the log that the member used before Log, or zero.
	Earlier groupLog `json:"earlier,omitzero"`
	// IsNew is set from the first start with Log until the group depends on Log. Until then, the member may return to Earlier.
	IsNew bool `json:"new,omitempty"`
	// Reached is the end of the member's log at its last start, at the first new entry after it, or at its last stop. Another
	// log that ends before it is superseded. While IsNew is set, Reached stays where Log has taken over.
	Reached logPosition `json:"reached,omitzero"`
}

// groupLog is the log of one group in a store.
type groupLog struct {
	location.Place
	Group raft.GroupID `json:"group"`
}

func (l groupLog) is(other groupLog) bool { return l.Group == other.Group && l.Is(other.Place) }

// logPosition is the last entry of a log, with the numbers that tell groups of the same name apart.
type logPosition struct {
	Group  raft.GroupID `json:"group"`
	Term   raft.Term    `json:"term"`
	Index  raft.Index   `json:"index"`
	Life   uint64       `json:"life,omitempty"`
	Origin uint32       `json:"origin,omitempty"`
}

func (p logPosition) last() raft.LogID { return raft.LogID{Term: p.Term, Index: p.Index} }

// isOfOtherGroup reports whether the positions are known to be in different groups, and so can't be compared.
func (p logPosition) isOfOtherGroup(than logPosition) bool {
	differ := func(a, b uint64) bool { return a != 0 && b != 0 && a != b }
	return differ(p.Life, than.Life) || differ(uint64(p.Origin), uint64(than.Origin))
}

// storesPath returns the path of the record, which operators are told to delete if it is wrong.
func (d Dir) storesPath() string { return filepath.Join(d.Path, storesFile) }

// loadStores returns the record, with absolute paths. The error wraps fs.ErrNotExist if there is none.
func (d Dir) loadStores() (r storesRecord, err error) {
	f, err := d.files().OpenRead(d.storesPath())
	if err != nil {
		return r, err
	}
	data, err := io.ReadAll(io.NewSectionReader(f, 0, maxStoresBytes))
	if err = errors.Join(err, f.Close()); err == nil {
		r, err = decodeStores(data)
	}
	if err != nil {
		return storesRecord{}, fmt.Errorf("read %s: %w", d.storesPath(), err)
	}
	for _, path := range r.paths() {
		if *path != "" && filepath.IsLocal(*path) {
			*path = location.Absolute(filepath.Join(d.Path, *path))
		}
	}
	return r, nil
}

// saveStores atomically replaces the record.
func (d Dir) saveStores(r storesRecord) error { return d.replaceFile(storesFile, d.storedForm(r)) }

// overwriteStores changes the record in place, and does nothing if the file is gone or no longer has the record old.
//
// It is for a new position, which each stop records. A new file would need room on a full disk, and would make the removal of
// the directory fail if a program does not wait for the stop. A torn record only has to be written again.
func (d Dir) overwriteStores(old, next storesRecord) error {
	stored, err := d.loadStores()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if stored != old {
		return nil
	}
	f, err := d.files().Open(d.storesPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	data := d.storedForm(next)
	if _, err = f.WriteAt(data, 0); err == nil {
		err = errors.Join(f.Truncate(int64(len(data))), f.Sync())
	}
	return errors.Join(err, f.Close())
}

// storedForm encodes a record. The paths inside the directory become relative, so that the directory can be moved or copied.
func (d Dir) storedForm(r storesRecord) []byte {
	for _, path := range r.paths() {
		if relative, isInside := d.relative(*path); isInside {
			*path = filepath.ToSlash(relative)
		}
	}
	return encodeStores(r)
}

func (r *storesRecord) paths() []*string {
	return []*string{&r.Log.Path, &r.Snapshots.Path, &r.Earlier.Path}
}

// relative returns an absolute path relative to the directory, if it is inside.
func (d Dir) relative(path string) (_ string, isInside bool) {
	relative, err := filepath.Rel(location.Absolute(d.Path), path)
	return relative, path != "" && err == nil && filepath.IsLocal(relative)
}

func encodeStores(r storesRecord) []byte {
	text, _ := json.Marshal(r) // strings and numbers can always be encoded
	return withChecksum(append([]byte(storesMagic), text...))
}

func withChecksum(line []byte) []byte {
	return fmt.Appendf(bytes.Clone(line), "\n%08x\n", raft.Checksum(line))
}

func decodeStores(data []byte) (r storesRecord, err error) {
	line, _, _ := bytes.Cut(data, []byte("\n"))
	if !bytes.Equal(data, withChecksum(line)) {
		return r, fmt.Errorf("%w: the file has the wrong checksum", raft.ErrCorrupt)
	}
	text, isKnown := bytes.CutPrefix(line, []byte(storesMagic))
	if !isKnown {
		return r, fmt.Errorf("%w: the file has the format of a later release", raft.ErrFormat)
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return storesRecord{}, fmt.Errorf("%w: %w", raft.ErrCorrupt, err)
	}
	return r, nil
}
