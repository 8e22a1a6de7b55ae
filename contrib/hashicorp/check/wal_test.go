package check

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	wal "github.com/hashicorp/raft-wal"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/contrib/hashicorp/raft"
)

// atomicWAL is raft-wal for processes that are killed at any moment. It notes each truncation, and
// completes an interrupted one when it is opened, because raft-wal does not.
type atomicWAL struct {
	*wal.WAL
	note string
}

func openAtomicWAL(dir string) atomicWAL {
	w := atomicWAL{must(wal.Open(dir)), filepath.Join(dir, "truncating")}
	var lo, hi uint64
	note, _ := os.ReadFile(w.note)
	if n, _ := fmt.Sscan(string(note), &lo, &hi); n == 2 {
		must(0, w.WAL.DeleteRange(lo, hi))
	}
	must(0, os.RemoveAll(w.note))
	return w
}

func (w atomicWAL) DeleteRange(lo, hi uint64) error {
	if lo > must(w.FirstIndex()) { // a compaction seals nothing
		must(0, os.WriteFile(w.note, fmt.Append(nil, lo, hi), 0o600))
		defer os.Remove(w.note)
	}
	return w.WAL.DeleteRange(lo, hi)
}

// interruptTruncation returns a directory with entries 1 to 3, as a kill leaves it after raft-wal
// has sealed its segment to delete entry 3.
func interruptTruncation(t *testing.T) string {
	dir := t.TempDir()
	w, meta := must(wal.Open(dir)), filepath.Join(dir, "wal-meta.db")
	require.NoError(t, w.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}, {Index: 3}}))
	before := must(os.ReadFile(meta))
	require.NoError(t, w.DeleteRange(3, 3))
	require.NoError(t, w.Close())
	require.NoError(t, os.WriteFile(meta, before, 0o600))
	return dir
}

// The parent knows this error by its text, and adds the remedy.
func TestSealedWALRefusesAppends(t *testing.T) {
	w := must(wal.Open(interruptTruncation(t)))
	defer w.Close()
	require.EqualError(t, w.StoreLog(&raft.Log{Index: 4, Term: 1}), "segment is sealed")
}

func TestAtomicWALCompletesATruncation(t *testing.T) {
	dir := interruptTruncation(t)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "truncating"), []byte("3 3"), 0o600))
	w := openAtomicWAL(dir)
	defer w.Close()
	require.NoError(t, w.StoreLog(&raft.Log{Index: 3, Term: 2}))
}
