package pebblestate

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/kv"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// watchedEngine remembers its last store, and has a small budget for changes.
type watchedEngine struct {
	engine
	last atomic.Pointer[store]
}

func (*watchedEngine) CheckpointBytes() int { return 64 << 10 }

func (e *watchedEngine) OpenStore(ctx context.Context, o kv.Options) (kv.Store, error) {
	s, err := e.engine.OpenStore(ctx, o)
	if err == nil {
		e.last.Store(s.(*store))
	}
	return s, err
}

func TestIdleGroupsOfAHostShareACacheAndWriteTheirChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const valueBytes = 40 << 10
		type state struct{ Values typed.Map[int, []byte] }
		app := typed.New[state]()
		put := typed.Command(app, "put", func(s *state, _ raft.Entry, key int) (int, error) {
			s.Values.Set(key, make([]byte, valueBytes))
			return key, nil
		})
		link := transport.NewNetwork(1).Transport("h:1")
		defer link.Close()
		host, err := node.NewHost(node.HostOptions{ID: "h", Dir: t.TempDir(), Transport: link, Logger: quiet})
		require.NoError(t, err)
		defer func() { require.NoError(t, host.Stop(context.Background())) }()

		var stores []*store
		var last node.Options
		for i := range 3 {
			e := &watchedEngine{engine: engineOn(vfs.NewMem()).(engine)}
			last = node.Options{Group: raft.GroupID(fmt.Sprint("g", i)), StateMachine: app.NewMachine(), State: e,
				Peers: []raft.Peer{{ID: "h", Addr: "h:1"}}, Bootstrap: node.BootstrapIfEmpty}
			n, err := host.Start(last)
			require.NoError(t, err)
			_, err = put.Do(t.Context(), n, i)
			require.NoError(t, err)
			stores = append(stores, e.last.Load())
		}
		time.Sleep(4 * time.Second)

		for _, s := range stores {
			require.Same(t, stores[0].resources, s.resources)
			require.Greater(t, s.Stats().RawBytes, int64(valueBytes))
		}

		n, _ := host.Group(last.Group)
		require.NoError(t, n.Stop(t.Context()))
		last.StateMachine = app.NewMachine()
		n, err = host.Start(last)
		require.NoError(t, err)
		time.Sleep(4 * time.Second)
		require.Equal(t, node.Leader, n.Status().Role)
		require.Zero(t, last.State.(*watchedEngine).last.Load().db.Metrics().Flush.Count, "a restart needs no checkpoint")
	})
}
