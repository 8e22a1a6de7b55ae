package pebblestate

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

var writeGolden = flag.String("write-golden", "", "write the directory of a member to this new `path`, for a new format")

// startAlone starts the only member of a group, and returns it with the function that stops it.
func startAlone(t *testing.T, app shopApp, dir string) (*node.Node, func()) {
	link := transport.NewNetwork(1).Transport("n1:1")
	// Small segments keep the golden files small.
	log, err := logmanager.OpenDir(filepath.Join(dir, "log"), logmanager.SegmentOptions{
		Peer: "n1", FirstSegmentBytes: 16 << 10, MaxSegmentBytes: 16 << 10,
	})
	require.NoError(t, err)
	n, err := node.Start(node.Options{
		ID: "n1", Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}}, Dir: dir, Transport: link, Store: log,
		StateMachine: app.NewMachine(), State: New(), Logger: quiet,
		Snapshot: node.SnapshotPolicy{TrailingEntries: -1, Keep: 1},
	})
	require.NoError(t, err)
	return n, func() {
		require.NoError(t, n.Stop(context.Background()))
		require.NoError(t, link.Close())
		require.NoError(t, log.Close())
	}
}

func goldenVisits() (visits []visit, want ledger) {
	r, want := seeded(1), newLedger()
	for len(visits) < 60 {
		if v := randomVisit(r); want.apply(v) == nil {
			visits = append(visits, v)
		}
	}
	return visits, want
}

func TestGoldenStoreOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		app, dir := newShop(), t.TempDir()
		visits, want := goldenVisits()
		if *writeGolden != "" {
			writeGoldenMember(t, app, visits)
		}
		require.NoError(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", "v1"))))

		n, stop := startAlone(t, app, dir)
		defer stop()
		got, err := app.ledger.Do(t.Context(), n, struct{}{})
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Zero(t, n.StateMachine().(interface{ Runs() uint64 }).Runs(), "the state must not come from the log")

		commands, err := app.visit.Do(t.Context(), n, visits[0], typed.Key("first"))
		require.NoError(t, err)
		require.Equal(t, 1, commands, "the key must still have its result")
	})
}

func writeGoldenMember(t *testing.T, app shopApp, visits []visit) {
	require.NoDirExists(t, *writeGolden)
	n, stop := startAlone(t, app, *writeGolden)
	defer stop()
	for i, v := range visits {
		var options []typed.DoOption
		if i == 0 {
			options = append(options, typed.Key("first"))
		}
		_, err := app.visit.Do(t.Context(), n, v, options...)
		require.NoError(t, err)
		// Five checkpoints leave tables in the first level and in the last.
		if (i+1)%(len(visits)/5) == 0 {
			_, err = n.Snapshot(t.Context())
			require.NoError(t, err)
			synctest.Wait()
		}
	}
}
