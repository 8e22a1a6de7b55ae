package boltlog

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
)

func id(term raft.Term, index raft.Index) raft.LogID { return raft.LogID{Term: term, Index: index} }

// inVersion1 is what release 833aa33 wrote to testdata/v1. The data of each entry is "term/index".
// Group compacted still has 19 entries that await deletion.
var inVersion1 = map[raft.GroupID]logmanager.Stored{
	"plain": {HardState: raft.HardState{Term: 4, Vote: "q"}, Last: id(4, 95),
		Runs: []logmanager.Run{{First: 1, Term: 3}, {First: 90, Term: 4}}},
	"reset": {HardState: raft.HardState{Term: 9}, Base: id(8, 500), Last: id(9, 503),
		Runs: []logmanager.Run{{First: 501, Term: 9}}},
	"compacted": {HardState: raft.HardState{Term: 1}, Base: id(1, 10020), Last: id(1, 10030),
		Runs: []logmanager.Run{{First: 10021, Term: 1}}},
	"emptied": {HardState: raft.HardState{Term: 2}, Base: id(2, 7), Last: id(2, 7)},
	"voted":   {HardState: raft.HardState{Term: 5, Vote: "q"}},
	"unvoted": {Last: id(0, 1), Runs: []logmanager.Run{{First: 1}}},
}

func contentOf(t *testing.T, path string) []byte {
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return b
}

// fileOfVersion1 returns the path of a copy of the golden file.
func fileOfVersion1(t *testing.T) string {
	zip, err := gzip.NewReader(bytes.NewReader(contentOf(t, "testdata/v1/log.db.gz")))
	require.NoError(t, err)
	b, err := io.ReadAll(zip)
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "log.db")
	require.NoError(t, os.WriteFile(path, b, 0o600))
	return path
}

// openWhole opens the file, and requires all of inVersion1 to be there.
func openWhole(t *testing.T, path string) *Store {
	s, err := Open(path, owner)
	require.NoError(t, err)
	for group, want := range inVersion1 {
		got, err := s.Load(group)
		require.NoError(t, err)
		require.Equal(t, want, got, group)
		entries, err := s.Read(group, want.Base.Index+1, want.Last.Index, 1<<20, nil)
		require.NoError(t, err)
		require.Len(t, entries, int(want.Last.Index-want.Base.Index))
		for _, e := range entries {
			require.Equal(t, fmt.Sprintf("%d/%d", e.Term, e.Index), string(e.Data))
		}
	}
	return s
}

func TestVersion1Migrates(t *testing.T) {
	path := fileOfVersion1(t)
	require.NoError(t, openWhole(t, path).Close())
	s := openWhole(t, path)
	for group, was := range inVersion1 {
		e, _ := raft.MakeEntry(nil, was.HardState.Term, was.Last.Index+1, raft.EntryCommand, nil)
		require.NoError(t, s.Write([]logmanager.Write{
			{Group: group, Entries: []raft.Entry{e}, Compact: was.Last.Index}}))
		now, err := s.Load(group)
		require.NoError(t, err)
		require.Equal(t, []raft.LogID{was.Last, e.ID()}, []raft.LogID{now.Base, now.Last})
	}
	require.NoError(t, s.Close())
}

// TestCrashDuringMigration: bbolt writes a transaction's pages, syncs, and then writes one meta
// page. So a crash leaves the new file, or the old one with any of the new pages, whole or torn.
func TestCrashDuringMigration(t *testing.T) {
	const page = 4096 // of the golden file
	path := fileOfVersion1(t)
	before := contentOf(t, path)
	first, err := check(path)
	require.NoError(t, err)
	require.NoError(t, openWhole(t, path).Close())
	after := contentOf(t, path)
	last, err := check(path)
	require.NoError(t, err)
	require.Equal(t, first+1, last, "the migration is one transaction")

	var changed []int
	for at := 2 * page; at < len(before); at += page {
		if !bytes.Equal(before[at:at+page], after[at:at+page]) {
			changed = append(changed, at)
		}
	}
	require.NotEmpty(t, changed)
	for written := range 1 << len(changed) {
		for _, part := range []int{512, page} {
			left := bytes.Clone(before)
			for i, at := range changed {
				if written&(1<<i) != 0 {
					copy(left[at:at+part], after[at:])
				}
			}
			require.NoError(t, os.WriteFile(path, left, 0o600))
			require.NoError(t, openWhole(t, path).Close())
		}
	}
}

func TestRefusedMigrationChangesNothing(t *testing.T) {
	garbage := bytes.Repeat([]byte{7}, 40)
	for name, c := range map[string]struct {
		bucket     string
		key, value []byte // nil: deleted
		want       error
	}{
		"another owner":    {"meta", ownerKey, []byte("c/q"), raft.ErrWrongCluster},
		"an older version": {"meta", versionKey, []byte{0}, raft.ErrFormat},
		"a newer version":  {"meta", versionKey, []byte{version + 1}, raft.ErrFormat},
		"a damaged vote":   {"hard", []byte("voted"), garbage, raft.ErrCorrupt},
		"a damaged base":   {"base", []byte("reset"), garbage[:20], raft.ErrCorrupt},
		"a lost base":      {"base", []byte("reset"), nil, raft.ErrCorrupt},
		"a lost log":       {"hard", []byte("lost"), garbage, raft.ErrCorrupt},
		"a damaged entry":  {"log/plain", key(50), garbage, raft.ErrCorrupt},
		"a lost entry":     {"log/plain", key(50), nil, raft.ErrCorrupt},
	} {
		path := fileOfVersion1(t)
		db, err := bbolt.Open(path, 0o600, nil)
		require.NoError(t, err)
		require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
			if c.value == nil {
				return tx.Bucket([]byte(c.bucket)).Delete(c.key)
			}
			return tx.Bucket([]byte(c.bucket)).Put(c.key, c.value)
		}))
		require.NoError(t, db.Close())
		before := contentOf(t, path)

		_, err = Open(path, owner)
		require.ErrorIs(t, err, c.want, name)
		require.True(t, bytes.Equal(before, contentOf(t, path)), name)
	}
}

func FuzzDecodeVersion1(f *testing.F) {
	f.Add([]byte("12345678vote"), []byte("1234567812345678"))
	f.Add([]byte{}, []byte{1})
	f.Fuzz(func(t *testing.T, hard, base []byte) {
		seal := func(b []byte) []byte {
			return append(binary.LittleEndian.AppendUint32(nil, raft.Checksum(b)), b...)
		}
		r, err := decodeVersion1("g", seal(hard), seal(base))
		if err != nil {
			require.ErrorIs(t, err, raft.ErrCorrupt)
			return
		}
		require.Equal(t, hard[:8], r.encode()[4:12])
		require.Equal(t, base, r.encode()[12:28])
	})
}
