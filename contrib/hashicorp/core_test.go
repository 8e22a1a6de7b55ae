package raft

// Only this file may import the library's internal packages. The module check leaves it out when it runs the tests under
// the import path of hashicorp/raft.

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/launch"
)

func TestConstantsAreThoseOfTheCore(t *testing.T) {
	require.Equal(t, message.PortableLife, portableLife)
	require.Equal(t, message.ForeignIncarnation, foreignIncarnation)
	require.Equal(t, uint64(raftlog.MaxSkipIndex), uint64(maxBackupIndex))
}

// stalledRestorer never returns from Restore.
type stalledRestorer struct{ *list }

func (stalledRestorer) Restore(io.ReadCloser) error {
	fmt.Println("restoring")
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer w.Close()
	_, err = io.Copy(io.Discard, r) // unlike a sleep, this takes real time
	return err
}

func TestKillDuringARestoreLeavesNoCopy(t *testing.T) {
	const variable = "JRAFT_TEST_RESTORE"
	if volume := os.Getenv(variable); volume != "" {
		run(t, ours, func(g *testGroup) {
			g.prepare = func(m *testMember) {
				m.fsm, m.snaps = stalledRestorer{&list{}}, must(NewFileSnapshotStore(volume, 1, io.Discard))
			}
			g.must(restoreSlowly(g.found(1), 7, 0))
		})
		return
	}
	for _, below := range []string{"", "missing"} {
		root := t.TempDir()
		temporary := filepath.Join(root, below)
		child := launch.Start(t, "child", launch.Rerun(t, variable+"="+root, "TMPDIR="+temporary, "TMP="+temporary))
		child.AwaitLog("restoring")

		child.Kill()

		require.NoError(t, filepath.WalkDir(root, func(name string, e fs.DirEntry, err error) error {
			if err == nil && !e.IsDir() {
				require.NotContains(t, string(must(os.ReadFile(name))), `["old"]`, name)
			}
			return err
		}))
	}
}
