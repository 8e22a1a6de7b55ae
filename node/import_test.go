package node_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/logmanager/boltlog"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
)

// backupOfTen returns the backup of a group that has applied ten commands.
func backupOfTen(t *testing.T) []byte {
	c := newCluster(t, 1, snapshotsOnRequest)
	defer c.stopAll()
	c.write(c.leader(), 0, 10)
	return c.backup(c.leader())
}

func TestImportWorksWhereverStartDoes(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	var backup []byte
	synctest.Test(t, func(t *testing.T) { backup = backupOfTen(t) })
	holding := func(name string) func(*testing.T, *node.Options) {
		return func(t *testing.T, o *node.Options) {
			dir := filepath.Join(o.Dir, name)
			require.NoError(t, os.MkdirAll(dir, 0o700))
			t.Cleanup(func() { require.DirExists(t, dir) })
		}
	}
	ownLog := func(t *testing.T, o *node.Options) {
		s, err := boltlog.Open(filepath.Join(o.Dir, "log.db"),
			boltlog.Options{Cluster: o.Cluster, Peer: o.ID})
		require.NoError(t, err)
		o.Store = s
		t.Cleanup(func() { require.NoError(t, s.Close()) })
	}
	for name, prepare := range map[string]func(*testing.T, *node.Options){
		"a new volume":         holding("lost+found"),
		"a volume for the log": holding("log/lost+found"),
		"the program's files":  holding("certificates"),
		"missing parents":      func(_ *testing.T, o *node.Options) { o.Dir += "/a/b/" },
		"a log in bbolt":       ownLog,
		"no directory": func(t *testing.T, o *node.Options) {
			ownLog(t, o)
			s, err := snapshot.OpenDir(t.TempDir(),
				snapshot.Options{Cluster: o.Cluster, Group: "g", Peer: o.ID})
			require.NoError(t, err)
			o.Snapshots, o.Dir = s, ""
			t.Cleanup(func() { require.NoError(t, s.Close()) })
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newCluster(t, 1, func(o *node.Options) {
				o.Cluster, o.Group, o.Dir = "staging", "g", t.TempDir()
				prepare(t, o)
				importing := func(b []byte) error {
					r, err := snapshot.RenameExport(bytes.NewReader(b), o.Cluster, o.Group)
					require.NoError(t, err)
					_, err = node.Import(*o, r)
					return err
				}
				require.ErrorIs(t, importing(backup[:len(backup)-1]), raft.ErrCorrupt)
				require.NoError(t, importing(backup))
				require.ErrorContains(t, importing(backup), "is not empty")
			})
			defer c.stopAll()
			c.write(c.leader(), 10, 11)
			require.Len(t, c.converge(), 11)
		})
	}
}

func TestImportRefusesAStoreThatCannotImport(t *testing.T) {
	_, err := node.Import(node.Options{ID: "n1", Dir: t.TempDir(),
		Peers: []raft.Peer{{ID: "n1", Addr: "n1:7000"}}, Snapshots: struct{ snapshot.Store }{},
	}, io.MultiReader())
	require.ErrorIs(t, err, errors.ErrUnsupported)
}
