package node_test

import (
	"bytes"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// linkingShelf restores its files with fsm.LinkFile.
type linkingShelf struct{ *shelf }

func (s linkingShelf) Restore(r fsm.SnapshotReader) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.has = nil
	if err := os.RemoveAll(s.dir); err != nil {
		return err
	}
	for _, name := range r.Files() {
		s.has = append(s.has, filepath.Base(name))
		if err := fsm.LinkFile(r, name, filepath.Join(s.dir, filepath.Base(name))); err != nil {
			return err
		}
	}
	return nil
}

// isLinked reports whether the file at path is a hard link to a file of a snapshot in dir.
func isLinked(t *testing.T, path, dir string) bool {
	t.Helper()
	file, err := os.Stat(path)
	require.NoError(t, err)
	names, err := fs.Glob(os.DirFS(dir), "snap-*/*")
	require.NoError(t, err)
	for _, name := range names {
		if other, err := os.Stat(filepath.Join(dir, name)); err == nil && os.SameFile(file, other) {
			return true
		}
	}
	return false
}

func TestLinkFileInAGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		shelves := map[raft.PeerID]*shelf{}
		c := newCluster(t, 3, func(o *node.Options) {
			snapshotsOnRequest(o)
			shelves[o.ID] = &shelf{dir: t.TempDir()}
			o.StateMachine = linkingShelf{shelves[o.ID]}
		})
		lead, away := c.leader(), c.follower().Status().ID
		c.stop(away)
		c.write(lead, 0, 3)
		c.snapshot(lead)
		want := shelves[lead.Status().ID].content(t)
		requireFiles := func() {
			_, err := c.nodes[away].Read(t.Context())
			require.NoError(t, err)
			require.Equal(t, want, shelves[away].content(t))
		}
		for _, after := range []string{"an install", "a restart"} {
			c.start(away)
			requireFiles()
			for name := range want {
				require.True(t, isLinked(t, filepath.Join(shelves[away].dir, name), filepath.Join(c.dirs[away], "snapshot")), after)
			}
			c.stop(away)
		}

		// A backup is a single file, so its parts must be copied.
		c.start(away)
		var backup bytes.Buffer
		_, err := lead.Backup(t.Context(), &backup)
		require.NoError(t, err)
		c.write(lead, 3, 4)
		require.NoError(t, lead.Restore(t.Context(), &backup))
		requireFiles()
	})
}

// oneTable is a snapshot with one file, "table", which was added from source.
type oneTable struct {
	snapshot.Reader
	content                 []byte
	source, storeDir, where string
}

func newOneTable(t *testing.T, size int, open func(string, snapshot.Options) (*snapshot.Files, error)) oneTable {
	dir := t.TempDir()
	s := oneTable{content: make([]byte, size), source: filepath.Join(dir, "source"), storeDir: t.TempDir(),
		where: filepath.Join(dir, "new", "table")}
	_, _ = rand.NewChaCha8([32]byte{}).Read(s.content)
	require.NoError(t, os.WriteFile(s.source, s.content, 0o600))
	store, err := open(s.storeDir, snapshot.Options{Group: "g", Peer: "n1"})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	last := raft.LogID{Term: 1, Index: 2}
	w, err := store.Create(raft.SnapshotMeta{Last: last, Configuration: raft.Configuration{Index: 1, Voters: []raft.Peer{peer(1)}}})
	require.NoError(t, err)
	require.NoError(t, w.AddFile("table", s.source))
	_, err = w.Commit()
	require.NoError(t, err)
	s.Reader, err = store.Open(last)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

// requirePut calls LinkFile twice. The second call must fail, and leave the file of the first.
func (s oneTable) requirePut(t *testing.T, r fsm.SnapshotReader, linked bool) {
	t.Helper()
	require.NoError(t, fsm.LinkFile(r, "table", s.where))
	require.ErrorIs(t, fsm.LinkFile(r, "table", s.where), fs.ErrExist)
	got, err := os.ReadFile(s.where)
	require.NoError(t, err)
	require.True(t, bytes.Equal(s.content, got), "the content differs")
	require.Equal(t, linked, isLinked(t, s.where, s.storeDir))
}

// prefixing changes the files of a snapshot, as a reader that decrypts them would.
type prefixing struct{ fsm.SnapshotReader }

func (p prefixing) OpenFile(name string) (io.ReadCloser, error) {
	f, err := p.SnapshotReader.OpenFile(name)
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(strings.NewReader("prefix"), f), f}, err
}

func TestLinkFile(t *testing.T) {
	slow.Test(t)
	t.Run("links", func(t *testing.T) {
		s := newOneTable(t, 100, snapshot.OpenDir)
		require.ErrorIs(t, fsm.LinkFile(s.Reader, "other", s.where), fs.ErrNotExist)
		s.requirePut(t, s.Reader, true)
	})
	t.Run("copies from memory", func(t *testing.T) {
		for _, size := range []int{0, 1 << 20, 1<<20 + 1} {
			s := newOneTable(t, size, func(_ string, o snapshot.Options) (*snapshot.Files, error) { return snapshot.OpenMemory(o) })
			s.requirePut(t, s.Reader, false)
		}
	})
	t.Run("copies from another reader", func(t *testing.T) {
		s := newOneTable(t, 100, snapshot.OpenDir)
		s.content = append([]byte("prefix"), s.content...)
		s.requirePut(t, prefixing{s.Reader}, false)
	})
	t.Run("copies a file that has grown", func(t *testing.T) {
		s := newOneTable(t, 100, snapshot.OpenDir)
		require.NoError(t, os.Truncate(s.source, 101))
		s.requirePut(t, s.Reader, false)
	})
	t.Run("copies to another file system", func(t *testing.T) {
		s := newOneTable(t, 100, snapshot.OpenDir)
		other, err := os.MkdirTemp("/dev/shm", "link")
		if err != nil {
			t.Skip("needs /dev/shm:", err)
		}
		defer os.RemoveAll(other)
		if os.Link(s.source, filepath.Join(other, "probe")) == nil {
			t.Skip("the temporary directory is in /dev/shm too")
		}
		s.where = filepath.Join(other, "table")
		s.requirePut(t, s.Reader, false)
	})
	t.Run("finds damage", func(t *testing.T) {
		s := newOneTable(t, 1<<20+1, snapshot.OpenDir)
		s.content[1<<20]++
		require.NoError(t, os.WriteFile(s.source, s.content, 0o600))
		for _, r := range []fsm.SnapshotReader{s.Reader, prefixing{s.Reader}} {
			require.ErrorIs(t, fsm.LinkFile(r, "table", s.where), raft.ErrCorrupt)
			require.NoFileExists(t, s.where)
		}
	})
}
