//go:build unix

package node_test

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// TestDirectoryTakenAway: somebody removes, moves or replaces the directory of a running leader.
// It stops before it acknowledges much that a restart would not find, and says why. The others
// continue. When the directory is back, or is empty, the member joins them again.
func TestDirectoryTakenAway(t *testing.T) {
	slow.Test(t)
	for name, take := range map[string]func(dir string) error{
		"removed": os.RemoveAll,
		"moved":   func(dir string) error { return os.Rename(dir, dir+".moved") },
		"replaced": func(dir string) error {
			err := os.Rename(dir, dir+".moved")
			return errors.Join(err, os.CopyFS(dir, os.DirFS(dir+".moved")))
		},
	} {
		bubble.Run(t, name, func(t *testing.T) {
			c := newCluster(t, 3, calm)
			c.write(c.leader(), 0, 10)
			c.converge()
			n := c.leader()
			id := n.Status().ID
			require.NoError(t, take(c.dirs[id]))
			<-n.Done()
			require.ErrorIs(t, n.Err(), raft.ErrLostLog)
			require.ErrorContains(t, n.Err(), c.dirs[id])
			t.Log(n.Err())
			c.stop(id)
			c.write(c.leader(), 10, 20)

			if name != "removed" {
				require.NoError(t, os.RemoveAll(c.dirs[id]))
				require.NoError(t, os.Rename(c.dirs[id]+".moved", c.dirs[id]))
			}
			c.start(id)
			require.Len(t, c.converge(), 20)
		})
	}
}
