package snapshot_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// database is a state with one table on a real disk, and the store of its snapshots.
type database struct {
	*snapshot.Files
	t          *testing.T
	files      vfs.FS
	dir, table string
	voters     []raft.Peer
	index      int
	log        bytes.Buffer
}

func newDatabase(t *testing.T) *database {
	root := t.TempDir()
	d := &database{t: t, files: vfs.OS(), dir: filepath.Join(root, "snapshot"), table: filepath.Join(root, "table"),
		voters: configuration().Voters, index: 10}
	require.NoError(t, os.WriteFile(d.table, noise(1, 1000), 0o600))
	require.NoError(t, os.Chtimes(d.table, time.Time{}, time.Now().Add(-time.Hour)))
	if err := os.Link(d.table, filepath.Join(root, "probe")); err != nil {
		t.Skip("the file system has no hard links:", err)
	}
	d.restart()
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return d
}

func (d *database) restart() {
	if d.Files != nil {
		require.NoError(d.t, d.Close())
	}
	o := options()
	o.Logger = slog.New(slog.NewTextHandler(&d.log, nil))
	var err error
	d.Files, err = snapshot.Open(d.files, d.dir, o)
	require.NoError(d.t, err)
}

// save takes a snapshot that has the table under each of the names.
func (d *database) save(names ...string) error {
	d.index++
	meta := metaAt(at(d.index))
	meta.Configuration.Voters = d.voters
	w, err := d.Create(meta)
	require.NoError(d.t, err)
	for _, name := range names {
		_ = w.AddFile(name, d.table) // Commit returns the error
	}
	_, err = w.Commit()
	return errors.Join(err, d.Collect(0))
}

// overwrite changes the first byte of the table in place, as a program does.
func (d *database) overwrite() {
	content, err := os.ReadFile(d.table)
	require.NoError(d.t, err)
	f, err := os.OpenFile(d.table, os.O_WRONLY, 0)
	require.NoError(d.t, err)
	_, err = f.Write([]byte{content[0] + 1})
	require.NoError(d.t, errors.Join(err, f.Close()))
}

// damage changes the table without changing its time, as a faulty disk does.
func (d *database) damage() {
	before, err := os.Stat(d.table)
	require.NoError(d.t, err)
	d.overwrite()
	require.NoError(d.t, os.Chtimes(d.table, time.Time{}, before.ModTime()))
}

const damagedTable = "although its time shows no write"

func TestDamagedLinkedFileGetsNoNewChecksum(t *testing.T) {
	slow.Test(t)
	for name, meanwhile := range map[string]func(*testing.T, *database){
		"at once":         func(*testing.T, *database) {},
		"after a restart": func(_ *testing.T, d *database) { d.restart() },
		"in a Host": func(_ *testing.T, d *database) {
			d.files = vfs.Lazy(d.files, d.dir)
			d.restart()
		},
		"after snapshots without files": func(t *testing.T, d *database) {
			require.NoError(t, errors.Join(d.save(), d.save(), d.save()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t)
			require.NoError(t, errors.Join(d.save("table"), d.save("table")))
			meanwhile(t, d)

			d.damage()

			require.ErrorContains(t, d.save("table"), damagedTable)
			require.ErrorContains(t, d.save("table"), d.table, "a retry fails too, and names the file")
			require.NoError(t, os.Chtimes(d.table, time.Time{}, time.Now()))
			require.NoError(t, d.save("table"), "the operator has touched the file")
		})
	}
}

func TestDamagedFileOfAnInstalledSnapshotGetsNoNewChecksum(t *testing.T) {
	slow.Test(t)
	leader, d := newDatabase(t), newDatabase(t)
	require.NoError(t, leader.save("table"))
	meta, _ := leader.Newest()
	in, err := d.Install(meta)
	require.NoError(t, err)
	transfer(t, leader.Files, in, nil)
	// The file system's clock is coarse, so let the download end well before the snapshot is published.
	downloaded, _ := filepath.Glob(filepath.Join(d.dir, "*", "file-*"))
	require.Len(t, downloaded, 1)
	require.NoError(t, os.Chtimes(downloaded[0], time.Time{}, time.Now().Add(-time.Minute)))
	_, err = in.Commit()
	require.NoError(t, err)
	r, err := d.Open(meta.Last)
	require.NoError(t, err)
	table, err := r.OpenFile("table")
	require.NoError(t, errors.Join(err, os.Remove(d.table)))
	require.True(t, vfs.TryLink(table, d.table))
	require.NoError(t, errors.Join(table.Close(), r.Close()))
	d.index = leader.index

	d.damage()

	require.ErrorContains(t, d.save("table"), damagedTable)
}

func TestOnlyVoterSavesADamagedFile(t *testing.T) {
	slow.Test(t)
	d := newDatabase(t)
	d.voters = d.voters[:1]
	require.NoError(t, d.save("table"))

	d.damage()

	require.NoError(t, errors.Join(d.save("table"), d.save("table")))
	require.Equal(t, 1, strings.Count(d.log.String(), "the disk has damaged a file"), d.log.String())
}

func TestFileThatTheProgramChangesIsSavedAgain(t *testing.T) {
	slow.Test(t)
	tomorrow := time.Now().Add(24 * time.Hour)
	for name, change := range map[string]func(*testing.T, *database){
		"in place":                   func(_ *testing.T, d *database) { d.overwrite() },
		"in place, before a restart": func(_ *testing.T, d *database) { d.overwrite(); d.restart() },
		"by another file with the same size and time": func(t *testing.T, d *database) {
			before, err := os.Stat(d.table)
			require.NoError(t, err)
			require.NoError(t, errors.Join(os.Remove(d.table), os.WriteFile(d.table, noise(uint64(d.index), 1000), 0o600),
				os.Chtimes(d.table, time.Time{}, before.ModTime())))
		},
		"by such a file with the same inode number": func(t *testing.T, d *database) {
			before, err := os.Stat(d.table)
			require.NoError(t, err)
			// These snapshots replace the one that has the last link. File systems such as ext4 then reuse the number.
			require.NoError(t, errors.Join(d.save(), d.save(), d.save(), os.Remove(d.table)))
			for i := range 100 {
				next := fmt.Sprint(d.table, d.index, i)
				require.NoError(t, os.WriteFile(next, noise(uint64(d.index), 1000), 0o600))
				if info, err := os.Stat(next); i == 99 || (err == nil && os.SameFile(before, info)) {
					require.NoError(t, errors.Join(os.Rename(next, d.table), os.Chtimes(d.table, time.Time{}, before.ModTime())))
					return
				}
			}
		},
		"in place, while the file system's clock stands still": func(t *testing.T, d *database) {
			d.overwrite()
			// A time in the future stands for a write that is not older than the snapshot.
			require.NoError(t, os.Chtimes(d.table, time.Time{}, tomorrow))
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t)
			for range 4 {
				require.NoError(t, d.save("table"))
				change(t, d)
			}
		})
	}
}
