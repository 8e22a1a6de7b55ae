package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// The followers have their logs and their snapshots on a real file system, which has room for the backup in the logs,
// but not for its temporary copies.
func TestBackupWaitsForRoomOnARealFileSystem(t *testing.T) {
	slow.Test(t)
	onTmpfs(t, "64m", func(t *testing.T, dir string) {
		c := newCluster(t, 3, func(o *node.Options) {
			calm(o)
			o.StateMachine = &journal{ballast: 2 << 20}
			o.Peers = slices.Clone(o.Peers)
			o.Peers[1].Priority, o.Peers[2].Priority = raft.NeverLeader, raft.NeverLeader
			if o.ID != "n1" {
				o.Dir = filepath.Join(dir, string(o.ID))
			}
		})
		c.setLinks(lan)
		c.write(c.leader(), 0, 2)
		backup := c.backup(c.leader())
		c.write(c.leader(), 2, 4)
		c.converge()
		require.ErrorIs(t, os.WriteFile(filepath.Join(dir, "ballast"), make([]byte, 64<<20), 0o600), syscall.ENOSPC)

		ended := make(chan error, 1)
		go func() { ended <- c.nodes["n1"].Restore(within(t, time.Hour), bytes.NewReader(backup)) }()
		c.awaitStateWaits(c.nodes["n2"])
		c.awaitStateWaits(c.nodes["n3"])
		time.Sleep(10 * time.Second)

		require.NoError(t, syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_REMOUNT, "size=256m"))
		require.NoError(t, <-ended)
		c.recovers(2)
	})
}
