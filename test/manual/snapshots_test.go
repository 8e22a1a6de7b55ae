package manual

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
)

// This file has the code for snapshots and backups of docs/library/STATE_MACHINE.md and docs/library/EMBEDDING.md.

func TestSnapshotPolicy(t *testing.T) {
	onGroup(t, 1, func(g *group) {
		g.stop(g.leader())
		options := g.options(peer(1))
		// readme:begin
		options.Snapshot = node.SnapshotPolicy{
			Entries:         100_000,   // take a snapshot after so many entries,
			Every:           time.Hour, // or after this time
			TrailingEntries: 50_000,    // keep these in the log for followers that lag
		}
		// readme:end
		n := g.start(options)
		result := g.increment()
		time.Sleep(80 * time.Minute)
		require.GreaterOrEqual(g, n.Status().Snapshot.Last.Index, result.Index)
	})
}

func TestSnapshot(t *testing.T) {
	onGroup(t, 1, func(g *group) {
		ctx, n, result := g.ctx, g.leader(), g.increment()
		meta, err := n.Snapshot(ctx) // meta.Last.Index is the last entry that it covers
		require.NoError(g, err)
		require.GreaterOrEqual(g, meta.Last.Index, result.Index)
	})
}

func backUp(ctx context.Context, n *node.Node, file io.Writer) error {
	_, err := n.Backup(ctx, file)
	return err
}

func TestBackUpAndRestore(t *testing.T) {
	onGroup(t, 3, func(g *group) {
		ctx, n, file := g.ctx, g.follower(), new(bytes.Buffer)
		g.increment()
		require.NoError(g, backUp(ctx, n, file))
		g.increment()
		err := n.Restore(ctx, file)
		require.NoError(g, err)
		require.EqualValues(g, 1, g.count("n1"))
	})
}

func startFromBackup(options node.Options, file io.Reader) (*node.Node, error) {
	// readme:begin
	if _, err := node.Import(options, file); err != nil {
		return nil, err
	}
	return node.Start(options)
	// readme:end
}

func TestImport(t *testing.T) {
	onGroup(t, 1, func(g *group) {
		var file bytes.Buffer
		g.increment()
		require.NoError(g, backUp(g.ctx, g.leader(), &file))
		g.stop(g.leader())
		g.peers[0] = peer(2)
		n, err := startFromBackup(g.options(peer(2)), &file)
		require.NoError(g, err)
		g.adopt(n)
		require.EqualValues(g, 1, g.count("n2"))
	})
}
