package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/disk/datadir"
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
			synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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
	synctest.Test(t, func(t *testing.T) {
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

// runOnHost starts a group on a Host, and takes a snapshot after each command. It returns the group's commands.
func runOnHost(t *testing.T, dir string, commands int) (int, error) {
	link := transport.NewNetwork(1).Transport(peer(1).Addr)
	defer link.Close()
	h, err := node.NewHost(node.HostOptions{ID: "n1", Dir: dir, Transport: link, Logger: logtest.Logger(t)})
	require.NoError(t, err)
	defer h.Stop(t.Context())
	state := &journal{}
	n, err := h.Start(node.Options{
		Group: "g", Peers: []raft.Peer{peer(1)}, Bootstrap: node.BootstrapIfEmpty, StateMachine: state,
		Snapshot: node.SnapshotPolicy{TrailingEntries: -1, Keep: 1},
	})
	if err != nil {
		return 0, err
	}
	for range commands {
		_, err = n.Apply(t.Context(), make([]byte, 1<<20)) // the log is compacted by whole segments
		require.NoError(t, err)
		_, err = n.Snapshot(t.Context())
		require.NoError(t, err)
		time.Sleep(time.Second)
	}
	_, err = n.Read(within(t, time.Minute))
	return len(state.all()), err
}

// compactedHost returns a stopped Host whose log no longer has a configuration.
func compactedHost(t *testing.T, commands int) *deployment {
	d := newDeployment(t)
	_, err := runOnHost(t, d.dir("n1"), commands)
	require.NoError(t, err)
	return d
}

func TestHostRefusesTheSnapshotsOfAnotherGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		own, other := compactedHost(t, 6), compactedHost(t, 8)

		exchange(t, own, other, "groups")

		for _, d := range []*deployment{own, other} { // the snapshot is beyond one log, and within the other
			_, err := runOnHost(t, d.dir("n1"), 0)
			require.ErrorIs(t, err, raft.ErrWrongCluster)
			_, err = datadir.RecoverHost(d.dir("n1"), map[raft.GroupID][]raft.Peer{"g": {peer(1)}}, false)
			require.ErrorIs(t, err, raft.ErrWrongCluster)
		}
		exchange(t, own, other, "groups")
		commands, err := runOnHost(t, own.dir("n1"), 0)
		require.NoError(t, err)
		require.Equal(t, 6, commands)
	})
}

// That happens if a release that keeps no such hints has replaced the group.
func TestHostStartsBesideTheHintOfAnotherGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		own, other := compactedHost(t, 2), compactedHost(t, 2)

		exchange(t, own, other, "commit-index")

		commands, err := runOnHost(t, own.dir("n1"), 0)
		require.NoError(t, err)
		require.Equal(t, 2, commands)
	})
}

// Both groups have the same terms and indexes, so the other group's snapshot seems to continue the learner's log.
func TestLearnerRefusesTheSnapshotsOfAnotherGroup(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		run := func(d *deployment, commands int) error {
			var members []*node.Node
			for _, id := range []raft.PeerID{"n2", "n1"} {
				o, closers := d.options(id, program{log: boltLog})
				o.Peers, o.Learners = []raft.Peer{peerNamed("n2")}, []raft.Peer{peerNamed("n1")}
				o.Transport = d.net.Transport(peerNamed(id).Addr)
				defer d.closeAll(append(closers, o.Transport))
				n, err := node.Start(o)
				if err != nil {
					return err
				}
				defer n.Stop(t.Context())
				members = append(members, n)
			}
			for range commands {
				_, err := members[0].Apply(t.Context(), []byte("x"))
				require.NoError(t, err)
				time.Sleep(2 * time.Second)
				_, err = members[1].Snapshot(t.Context())
				require.NoError(t, err)
				time.Sleep(time.Second)
			}
			return nil
		}
		own, other := newDeployment(t), newDeployment(t)
		require.NoError(t, run(own, 3))
		require.NoError(t, run(other, 3))

		exchange(t, own, other, "snapshot")

		require.ErrorIs(t, run(own, 0), raft.ErrWrongCluster)
		exchange(t, own, other, "snapshot")
		require.NoError(t, run(own, 1))
	})
}
