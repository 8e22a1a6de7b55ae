package node_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// After a burst, a bbolt log returns its space although the disk is full, and although its file is a bind mount. If
// others take that space too, the reserve still lets the member restart and win its election.
func TestBoltLogShrinksOnAFullDisk(t *testing.T) {
	slow.Test(t)
	onTmpfs(t, "32m", func(t *testing.T, dir string) {
		const commands = 1000
		path, source := filepath.Join(dir, "log.db"), filepath.Join(dir, "source")
		require.NoError(t, errors.Join(os.WriteFile(path, nil, 0o600), os.WriteFile(source, nil, 0o600)))
		require.NoError(t, syscall.Mount(source, path, "", syscall.MS_BIND, ""))
		ctx, snapshots, store := within(t, 2*time.Hour), t.TempDir(), openBolt(t, dir)
		link := transport.NewNetwork(1).Transport("n1:1")
		defer link.Close()
		n, err := node.Start(node.Options{ID: "n1", Dir: snapshots, Store: store, StateMachine: &tally{},
			Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Transport: link, Snapshot: node.SnapshotPolicy{Keep: 1, TrailingEntries: 10}})
		require.NoError(t, err)
		defer n.Stop(ctx)
		for range commands {
			_, err := n.Apply(ctx, make([]byte, 16<<10))
			require.NoError(t, err)
		}
		_, err = n.Snapshot(ctx)
		require.NoError(t, err)
		fillDisk(t, dir)
		term := n.Status().Term

		time.Sleep(10 * time.Minute)

		info, err := os.Stat(source)
		require.NoError(t, err)
		require.Less(t, info.Size(), int64(2<<20))
		require.Equal(t, term, n.Status().Term)
		_, err = n.Apply(ctx, nil)
		require.NoError(t, err)

		require.ErrorIs(t, os.WriteFile(filepath.Join(dir, "more"), make([]byte, 32<<20), 0o600), syscall.ENOSPC)
		require.NoError(t, errors.Join(n.Stop(ctx), store.Close()))
		n = startOnStore(t, snapshots, openBolt(t, dir))
		_, err = n.Read(ctx)
		require.NoError(t, err)
		require.NoError(t, os.Remove(filepath.Join(dir, "more")))
		time.Sleep(time.Second)
		r, err := n.Apply(ctx, nil)
		require.NoError(t, err)
		require.EqualValues(t, commands+2, r.Value)
	})
}
