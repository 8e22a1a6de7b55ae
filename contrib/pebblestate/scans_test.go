package pebblestate

import (
	"iter"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestMemberStopsAfterMethodsHaveAbandonedTheirLoops(t *testing.T) {
	slow.Test(t)
	type numbers struct{ Seen typed.Map[int, bool] }
	least := func(s *numbers, _ struct{}) (int, error) {
		next, _ := iter.Pull2(s.Seen.All())
		key, _, _ := next()
		return key, nil
	}
	app := typed.New[numbers]()
	add := typed.Command(app, "add", func(s *numbers, _ raft.Entry, key int) (int, error) {
		s.Seen.Set(key, true)
		return least(s, struct{}{})
	})
	query := typed.Query(app, "least", least)
	endpoint := transport.NewNetwork(1).Transport("a:1")
	defer endpoint.Close()
	n, err := node.Start(node.Options{
		ID: "a", Dir: t.TempDir(), Peers: []raft.Peer{{ID: "a", Addr: "a:1"}}, Transport: endpoint, Logger: quiet,
		StateMachine: app.NewMachine(), State: New(),
	})
	require.NoError(t, err)
	_, err = add.Do(t.Context(), n, 1)
	require.NoError(t, err)
	// The snapshot writes a table, which the next loops keep open.
	_, err = n.Snapshot(t.Context())
	require.NoError(t, err)
	_, err = add.Do(t.Context(), n, 2)
	require.NoError(t, err)
	_, err = query.Do(t.Context(), n, struct{}{})
	require.NoError(t, err)

	require.NoError(t, n.Stop(t.Context()))
}

func TestCloseEndsOpenIterators(t *testing.T) {
	s := open(t, vfs.NewMem())
	b := s.NewBatch()
	b.Set([]byte("a"), nil)
	require.NoError(t, b.Commit())
	require.NoError(t, s.Sync())
	require.Len(t, content(t, s), 1)
	require.Empty(t, s.(*store).scans.open, "an iterator that has ended")
	it := s.Scan(nil, []byte("z"), false)
	_, _, ok := it.Next()
	require.True(t, ok)

	require.NoError(t, s.Close())
	require.Empty(t, s.(*store).scans.open)
}
