package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// compactedGroup returns a stopped group whose logs no longer have a configuration.
func compactedGroup(t *testing.T, p program, commands int) *deployment {
	d := newDeployment(t)
	d.startAll(p)
	for range commands {
		d.write()
	}
	d.snapshotAll()
	time.Sleep(time.Second)
	d.stopAll()
	return d
}

// exchange swaps a file or folder of n1 between two groups.
func exchange(t *testing.T, a, b *deployment, name string) {
	first, second, aside := filepath.Join(a.dir("n1"), name), filepath.Join(b.dir("n1"), name), filepath.Join(a.root, "aside")
	require.NoError(t, os.Rename(first, aside))
	require.NoError(t, os.Rename(second, first))
	require.NoError(t, os.Rename(aside, second))
}

func TestCompactedLogRefusesTheSnapshotsOfAnotherGroup(t *testing.T) {
	slow.Test(t)
	for name, reelects := range map[string]bool{"without a configuration": false, "that ends with a configuration": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				p := program{log: boltLog} // it compacts single entries
				own, other := compactedGroup(t, p, 1), compactedGroup(t, p, 10)
				if reelects {
					own.startAll(p)
					require.True(t, own.serves(time.Minute))
					own.stopAll()
				}

				exchange(t, own, other, "snapshot")
				err := own.start("n1", p)
				require.ErrorIs(t, err, raft.ErrWrongCluster)
				require.ErrorContains(t, err, "Mount this member's own snapshots")

				exchange(t, own, other, "snapshot")
				own.startAll(p)
				own.write()
			})
		})
	}
}

// The log itself proves its group, so the member needs no record.
func TestYoungLogRefusesTheSnapshotsOfAnotherGroup(t *testing.T) {
	slow.Test(t)
	p := program{log: boltLog}
	withYoungGroup(t, p, func(t *testing.T, own *deployment) {
		exchange(t, own, compactedGroup(t, p, 10), "snapshot")
		own.remove(filepath.Join(own.dir("n1"), "raft-stores"))

		require.ErrorIs(t, own.start("n1", p), raft.ErrWrongCluster)
	})
}

func TestLogAndSnapshotsStartBesideTheRecordOfAnotherGroup(t *testing.T) {
	slow.Test(t)
	bubble.Test(t, func(t *testing.T) {
		p := program{log: boltLog}
		own, other := compactedGroup(t, p, 1), compactedGroup(t, p, 10)

		exchange(t, own, other, "raft-stores")

		own.startAll(p)
		own.write()
	})
}

// Only the stores are emptied, and the group is bootstrapped again. A kill then keeps the record from being brought up to date.
func TestNewGroupStartsBesideTheRecordOfItsPredecessor(t *testing.T) {
	slow.Test(t)
	bubble.Test(t, func(t *testing.T) {
		p := program{log: boltLog}
		d := compactedGroup(t, p, 10)
		record := filepath.Join(d.dir("n1"), "raft-stores")
		outdated, err := os.ReadFile(record)
		require.NoError(t, err)
		for _, id := range deployedIDs {
			d.remove(d.logPath(id, boltLog), filepath.Join(d.dir(id), "snapshot"))
		}
		d.acknowledged = nil
		d.startAll(p)
		d.write()
		d.snapshotAll()
		time.Sleep(time.Second)
		d.stopAll()

		require.NoError(t, os.WriteFile(record, outdated, 0o600))

		d.startAll(p)
		d.write()
	})
}

// A recovery would reset the log to the other group's snapshot, and the member would then start with that group's data.
func TestRecoverRefusesTheSnapshotsOfAnotherGroup(t *testing.T) {
	slow.Test(t)
	p := program{log: defaultLog}
	withYoungGroup(t, p, func(t *testing.T, own *deployment) {
		other := compactedGroup(t, p, 10)
		exchange(t, own, other, "snapshot")

		_, err := node.Recover(own.dir("n1"), []raft.Peer{peer(1)})

		require.ErrorIs(t, err, raft.ErrWrongCluster)
		exchange(t, own, other, "snapshot")
		_, err = node.Recover(own.dir("n1"), []raft.Peer{peer(1)})
		require.NoError(t, err)
		require.NoError(t, own.start("n1", p))
		own.write()
	})
}

func TestHostRefusesTheSnapshotsOfAnotherGroup(t *testing.T) {
	t.Skip("known fault: a Host has no record of a group's life ID, which a compacted log no longer proves")
	bubble.Test(t, func(t *testing.T) {
		// run starts a group on a Host, and takes a snapshot after each command.
		run := func(dir string, commands int) error {
			link := transport.NewNetwork(1).Transport(peer(1).Addr)
			defer link.Close()
			h, err := node.NewHost(node.HostOptions{ID: "n1", Dir: dir, Transport: link, Logger: logtest.Logger(t)})
			require.NoError(t, err)
			defer h.Stop(t.Context())
			n, err := h.Start(node.Options{
				Group: "g", Peers: []raft.Peer{peer(1)}, Bootstrap: node.BootstrapIfEmpty, StateMachine: &journal{},
				Snapshot: node.SnapshotPolicy{TrailingEntries: -1, Keep: 1},
			})
			for range commands {
				require.NoError(t, err)
				_, err = n.Apply(t.Context(), make([]byte, 1<<20)) // the log is compacted by whole segments
				require.NoError(t, err)
				_, err = n.Snapshot(t.Context())
				time.Sleep(time.Second)
			}
			return err
		}
		own, other := newDeployment(t), newDeployment(t)
		require.NoError(t, run(own.dir("n1"), 6))
		require.NoError(t, run(other.dir("n1"), 8))

		exchange(t, own, other, "groups")

		require.ErrorIs(t, run(own.dir("n1"), 0), raft.ErrWrongCluster)
	})
}
