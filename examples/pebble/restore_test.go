package pebble_test

import (
	"encoding/binary"
	"flag"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/jraft-go/jraft/examples/pebble"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

var databaseMiB = flag.Int("mib", 16, "the size of the database in TestRefill and BenchmarkRestore")

const namesPerMiB = 1024

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// longName returns the i-th name in sorted order. It can't be compressed.
func longName(i int) []byte {
	name := make([]byte, 1<<20/namesPerMiB)
	binary.BigEndian.PutUint64(name, uint64(i))
	_, _ = rand.NewChaCha8([32]byte(name)).Read(name[8:])
	return name
}

// fill creates a database at index 1, in which each name has one vote.
func fill(t testing.TB, dir string, mib int) *pebble.Tally {
	tally, err := pebble.Open(dir)
	must(t, err)
	for part := range mib {
		entries := make([]raft.Entry, namesPerMiB)
		for i := range entries {
			entries[i] = raft.Entry{Index: 1, Data: longName(part*namesPerMiB + i)}
		}
		var b fsm.Batch
		b.Reset(entries)
		must(t, tally.ApplyBatch(&b))
	}
	return tally
}

// saveFilled stores a snapshot of a filled database in dir, and opens it.
func saveFilled(t testing.TB, dir string, mib int) snapshot.Reader {
	tally := fill(t, t.TempDir(), mib)
	defer tally.Close()
	store, err := snapshot.OpenDir(dir, snapshot.Options{Group: "g", Peer: "n1"})
	must(t, err)
	t.Cleanup(func() { must(t, store.Close()) })
	last := raft.LogID{Term: 1, Index: 2}
	w, err := store.Create(raft.SnapshotMeta{
		Last: last, Configuration: raft.Configuration{Index: 1, Voters: []raft.Peer{{ID: "n1", Addr: "n1:1"}}},
	})
	must(t, err)
	saver, err := tally.Snapshot()
	must(t, err)
	defer saver.Release()
	must(t, saver.Save(t.Context(), w))
	_, err = w.Commit()
	must(t, err)
	r, err := store.Open(last)
	must(t, err)
	t.Cleanup(func() { must(t, r.Close()) })
	return r
}

// countLinked returns how many bytes of a closed database are links to the snapshots in a directory, and how many are not.
func countLinked(t testing.TB, database, snapshots string) (linked, own int64) {
	list := func(dir, pattern string) (files []fs.FileInfo) {
		names, err := fs.Glob(os.DirFS(dir), pattern)
		must(t, err)
		for _, name := range names {
			file, err := os.Stat(filepath.Join(dir, name))
			must(t, err)
			files = append(files, file)
		}
		return files
	}
	saved := list(snapshots, "snap-*/*")
	for _, file := range list(database, "*") {
		if slices.ContainsFunc(saved, func(s fs.FileInfo) bool { return os.SameFile(s, file) }) {
			linked += file.Size()
		} else {
			own += file.Size()
		}
	}
	return linked, own
}

// unlinkable is a snapshot whose files must be copied.
type unlinkable struct{ fsm.SnapshotReader }

func (u unlinkable) OpenFile(name string) (io.ReadCloser, error) {
	f, err := u.SnapshotReader.OpenFile(name)
	return struct{ io.ReadCloser }{f}, err
}

// BenchmarkRestore measures the time of a Restore, and the disk space that the new database takes beside the snapshot.
func BenchmarkRestore(b *testing.B) {
	snapshots := b.TempDir()
	r := saveFilled(b, snapshots, *databaseMiB)
	measure := func(r fsm.SnapshotReader) func(*testing.B) {
		return func(b *testing.B) {
			dir := b.TempDir()
			for b.Loop() {
				b.StopTimer()
				must(b, os.RemoveAll(dir))
				tally, err := pebble.Open(dir)
				must(b, err)
				b.StartTimer()
				must(b, tally.Restore(r))
				must(b, tally.Close())
			}
			_, own := countLinked(b, filepath.Join(dir, "db"), snapshots)
			b.ReportMetric(float64(own)/(1<<20), "new-MiB")
		}
	}
	b.Run("link", measure(r))
	b.Run("copy", measure(unlinkable{r}))
}
