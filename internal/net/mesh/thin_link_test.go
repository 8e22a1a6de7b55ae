package mesh_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// bulky is a state machine whose snapshots have 12 MiB, and share no chunk with each other.
type bulky struct {
	stateless
	snapshots byte
}

func (b *bulky) Snapshot() (fsm.Saver, error) {
	b.snapshots++
	return fsm.Bytes(bytes.Repeat([]byte{b.snapshots}, 12<<20)), nil
}

var peerB = raft.Peer{ID: "B", Addr: wanAddr("B")}

// withEmptyPeer starts the only voter A, whose log is compacted, and the empty member B.
func (w *wan) withEmptyPeer() (a, b voter) {
	start := func(id raft.PeerID, mode node.BootstrapMode) voter {
		tr := w.open(id)
		n, err := node.Start(node.Options{ID: id, Cluster: "c", Dir: w.t.TempDir(), Bootstrap: mode,
			Peers: []raft.Peer{{ID: "A", Addr: wanAddr("A")}}, Snapshot: node.SnapshotPolicy{TrailingEntries: 1, Keep: 1},
			StateMachine: &bulky{}, Transport: tr, Logger: slog.New(slog.DiscardHandler)})
		require.NoError(w.t, err)
		w.t.Cleanup(func() { require.NoError(w.t, n.Stop(context.Background())) })
		return voter{n, id, tr}
	}
	a = start("A", node.BootstrapIfEmpty)
	a.compact(w.t)
	return a, start("B", node.BootstrapNever)
}

func (v voter) compact(t *testing.T) {
	for range 3 {
		require.NoError(t, v.write(1))
	}
	_, err := v.Snapshot(t.Context())
	require.NoError(t, err)
}

func (v voter) addB(t *testing.T) error {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	_, err := v.ChangePeers(ctx, node.Add(peerB))
	return err
}

// At 2 Mbit/s, the four chunks that are in flight arrive together, once in 17 s.
func TestAddAVoterOverAThinLink(t *testing.T) {
	slow.Test(t)
	onWAN(t, 40*time.Millisecond, func(t *testing.T, w *wan) {
		a, _ := w.withEmptyPeer()
		w.SetUplink("A", 2e6/8)
		require.NoError(t, a.addB(t))
	})
}

func TestInstallOverAThinLinkOutlastsNewerSnapshots(t *testing.T) {
	slow.Test(t)
	onWAN(t, 40*time.Millisecond, func(t *testing.T, w *wan) {
		a, b := w.withEmptyPeer()
		w.SetUplink("A", 2e6/8)
		_, err := a.ChangePeers(t.Context(), node.AddLearner(peerB))
		require.NoError(t, err)
		for range 3 { // one snapshot takes 50 s
			time.Sleep(25 * time.Second)
			a.compact(t)
		}
		require.NoError(t, a.write(1))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		require.NoError(t, b.WaitApplied(ctx, a.Status().Applied))
	})
}

func TestAddGivesUpIfNoChunkArrives(t *testing.T) {
	slow.Test(t)
	t.Run("frozen", func(t *testing.T) {
		onWAN(t, 40*time.Millisecond, func(t *testing.T, w *wan) {
			a, _ := w.withEmptyPeer()
			w.SetUplink("A", 2e6/8)
			time.AfterFunc(3*time.Second, func() { w.bulkConn("B", "A").Hold("A") })
			start := time.Now()
			require.ErrorIs(t, a.addB(t), raft.ErrCatchUp)
			require.Less(t, time.Since(start), 15*time.Second)
		})
	})
	t.Run("too thin", func(t *testing.T) {
		overTCP.onWAN(t, 40*time.Millisecond, func(t *testing.T, w *wan) {
			a, _ := w.withEmptyPeer()
			w.SetUplink("A", 250e3/8)
			require.ErrorIs(t, a.addB(t), raft.ErrCatchUp)
		})
	})
}
