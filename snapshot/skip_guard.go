package snapshot

import (
	"crypto/sha256"
	"errors"
	"io/fs"
	"path"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/jraft-go/jraft/raft"
)

// A snapshot whose configuration has SkipTo may be followed by an uncommitted gap in the log. Releases before 10 would take
// that gap for committed entries, and could lose writes. So while such a snapshot is the newest, the store has a guard: a
// directory that keeps those releases from opening the store.
//
// A new format version would stop release 10 too, which handles gaps. The only part of a store that the two releases read
// differently is SkipTo itself. So the guard is the manifest of another cluster, with a text in place of SkipTo:
//
//   - Earlier releases ignore that field, and fail with an error that quotes the cluster's name, which says what to do.
//   - Release 10 can't decode the field. It passes over the guard as a damaged snapshot, and later deletes it.

const guardAdvice = "(none: this member has stopped during a restore; let it catch up with the newer release before you roll it back)"

// guardID sorts before the snapshots of a skip. No real snapshot has this ID, because entry 1 is of term 0 or 1.
var guardID = raft.LogID{Term: 9_999_999_999, Index: 1}

func guardName() string { return publishedName(guardID, true) }

// needsGuard reports whether a gap may follow the snapshot.
func (m *manifest) needsGuard() bool { return m.configuration.SkipTo.Index != 0 }

// encodeGuard returns the guard's manifest.
func (f *Files) encodeGuard() ([]byte, error) {
	type voter struct {
		ID   string `codec:"id"`
		Addr string `codec:"addr"`
	}
	conf := struct {
		Voters    []voter `codec:"voters"`
		SkipIndex string  `codec:"skip_index"`
	}{[]voter{{"guard", "guard:1"}}, "unfinished"}
	var encoded []byte
	if err := codec.NewEncoderBytes(&encoded, msgpack()).Encode(&conf); err != nil {
		return nil, err
	}
	m := manifest{cluster: guardAdvice, group: f.o.Group, peer: f.o.Peer, last: guardID, mark: true,
		files: []fileInfo{{SHA256: make([]byte, sha256.Size)}}}
	err := m.encodeWith(encoded)
	return m.raw, err
}

// addGuard makes the guard durable. The caller holds f.changes.
func (f *Files) addGuard() error {
	target := path.Join(f.dir, guardName())
	if _, err := f.files.List(target); err == nil {
		return f.files.SyncDir(f.dir)
	}
	f.guarded = true
	raw, err := f.encodeGuard()
	if err != nil {
		return err
	}
	dir, err := f.makeEmpty(newPrefix + suffix(guardID))
	if err != nil {
		return err
	}
	if err := writeFile(f.files, path.Join(dir, manifestName), raw); err != nil {
		return err
	}
	if err := f.files.SyncDir(dir); err != nil {
		return err
	}
	if err := f.files.Rename(dir, target); err != nil {
		return err
	}
	return f.files.SyncDir(f.dir)
}

// removeNeedlessGuard removes the guard, unless a gap may follow the newest snapshot. The caller holds f.changes, or is
// opening the store. A failure only delays a rollback, so it is logged, and the next call tries again.
func (f *Files) removeNeedlessGuard() {
	f.mu.Lock()
	needed := len(f.published) > 0 && (f.published[0].damaged || f.published[0].manifest.needsGuard())
	f.mu.Unlock()
	if !f.guarded || needed {
		return
	}
	if err := f.remove(guardName()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		f.o.Logger.Warn("snapshot: can't remove a directory that is no longer needed; delete it before you roll back to "+
			"release 9", "dir", path.Join(f.dir, guardName()), "error", err)
		return
	}
	f.guarded = false
}
