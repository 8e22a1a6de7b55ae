package node_test

import (
	"bytes"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// withUnnamedStore returns the options of a sole voter whose program has not passed the cluster's name to its snapshot store.
func withUnnamedStore(t *testing.T, cluster string) node.Options {
	store, err := snapshot.OpenMemory(snapshot.Options{Group: "default", Peer: "n1"})
	require.NoError(t, err)
	link := transport.NewNetwork(1).Transport(peer(1).Addr)
	t.Cleanup(func() {
		require.NoError(t, link.Close())
		require.NoError(t, store.Close())
	})
	return node.Options{
		ID: "n1", Cluster: cluster, Dir: t.TempDir(), Peers: []raft.Peer{peer(1)}, Transport: link,
		StateMachine: &journal{}, Snapshots: store, Logger: slog.New(slog.DiscardHandler),
	}
}

func TestBackupsHaveTheNamesOfTheMemberAndNotOfItsStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := func(o node.Options) (*node.Node, []byte) {
			n, err := node.Start(o)
			require.NoError(t, err)
			_, err = n.Apply(t.Context(), []byte(o.Cluster))
			require.NoError(t, err)
			var backup bytes.Buffer
			_, err = n.Backup(t.Context(), &backup)
			require.NoError(t, err)
			return n, backup.Bytes()
		}
		o := withUnnamedStore(t, "production")
		production, own := start(o)
		defer production.Stop(t.Context())

		for _, cluster := range []string{"staging", ""} {
			other, foreign := start(withUnnamedStore(t, cluster))
			require.NoError(t, other.Stop(t.Context()))
			refused(t, production.Restore(t.Context(), bytes.NewReader(foreign)), raft.ErrWrongCluster, raft.NotAppended)
			_, err := node.Import(withUnnamedStore(t, "production"), bytes.NewReader(foreign))
			require.ErrorIs(t, err, raft.ErrWrongCluster)
		}

		var exported bytes.Buffer
		_, err := node.Export(o, &exported)
		require.NoError(t, err)
		require.Equal(t, own, exported.Bytes())
		require.NoError(t, production.Restore(t.Context(), bytes.NewReader(own)))
		require.Equal(t, []string{"production"}, o.StateMachine.(*journal).all())
		for _, store := range []snapshot.Store{nil, withUnnamedStore(t, "").Snapshots} {
			o.Dir, o.Snapshots = t.TempDir(), store
			_, err = node.Import(o, bytes.NewReader(own))
			require.NoError(t, err)
		}

		_, broken := io.Pipe()
		require.NoError(t, broken.Close())
		_, err = production.Backup(t.Context(), broken)
		require.ErrorIs(t, err, io.ErrClosedPipe)
	})
}
