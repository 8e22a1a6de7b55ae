package mesh_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

func memberOf(group int, id raft.PeerID) transport.Member {
	return transport.Member{Cluster: "c", Group: raft.GroupID(fmt.Sprint("g", group)), ID: id}
}

func TestARoundOfTenThousandGroupsArrives(t *testing.T) {
	slow.Test(t)
	onWAN(t, time.Millisecond, func(t *testing.T, w *wan) {
		a, b, in := w.open("A"), w.open("B"), new(meshtest.Inbox)
		var round []raft.Message
		for g := range 10_000 {
			m := memberOf(g, "B")
			require.NoError(t, b.Register(m, in))
			round = append(round, meshtest.MessageTo(m.Group, meshtest.Heartbeat(1)[0].Body))
		}
		a.Send(wanAddr("B"), round)
		time.Sleep(time.Second)
		require.Equal(t, len(round), len(in.Messages()))
	})
}

func TestStartingGroupsKeepTheBackoff(t *testing.T) {
	onWAN(t, 0, func(t *testing.T, w *wan) {
		a := w.open("A")
		for g := range 1000 {
			m := memberOf(g, "A")
			require.NoError(t, a.Register(m, new(meshtest.Inbox)))
			a.KeepConnected(m.Group, []raft.Peer{{ID: "B", Addr: wanAddr("B")}})
			time.Sleep(time.Millisecond)
		}
		require.InDelta(t, 20, a.Stats().Peers[wanAddr("B")].Failures, 15)
	})
}

func TestCallsOfManyGroupsWaitTheirTurn(t *testing.T) {
	onWAN(t, time.Millisecond, func(t *testing.T, w *wan) {
		a, b := w.open("A"), w.open("B")
		meshtest.Serving(t, b, meshtest.ChunkOf(10))
		var wg sync.WaitGroup
		defer wg.Wait()
		for g := range 300 {
			m := memberOf(g, "B")
			require.NoError(t, b.Register(m, servingAfter(time.Second)))
			wg.Go(func() {
				r := meshtest.RequestTo(m.Group)
				r.Kind = transport.AdminRequest
				_, err := a.Call(t.Context(), wanAddr("B"), r)
				assert.NoError(t, err)
			})
		}
		time.Sleep(100 * time.Millisecond)
		start := time.Now()
		_, err := meshtest.Fetch(a, wanAddr("B"))
		require.NoError(t, err)
		require.Less(t, time.Since(start), 10*w.roundTrip, "a snapshot does not wait for them")
	})
}

func TestAnIdleStreamEndsInAnOrderlyWay(t *testing.T) {
	onWAN(t, 150*time.Millisecond, func(t *testing.T, w *wan) {
		a, b := w.link()
		a.KeepConnected("g", nil)
		time.Sleep(70 * time.Second)
		require.Empty(t, w.Conns("A", "B"))
		require.Zero(t, b.resets.Load()+b.breaks.Load())
	})
}

func TestWaitingCountsAgainstTheTimeOfACall(t *testing.T) {
	onWAN(t, 0, func(t *testing.T, w *wan) {
		a, b, groups := w.open("A"), w.open("B"), 0
		var wg sync.WaitGroup
		call := func(kind transport.RequestKind, calls int, takes time.Duration, want error) {
			for range calls {
				groups++
				m := memberOf(groups, "B")
				require.NoError(t, b.Register(m, servingAfter(takes)))
				wg.Go(func() {
					r := meshtest.RequestTo(m.Group)
					r.Kind = kind
					_, err := a.Call(t.Context(), wanAddr("B"), r)
					assert.ErrorIs(t, err, want)
				})
			}
			time.Sleep(time.Second)
		}
		call(transport.AdminRequest, mesh.MaxCalls/2, 10*time.Second, nil)
		call(transport.AdminRequest, mesh.MaxCalls/2, 25*time.Second, transport.ErrUnreachable)
		call(transport.AdminRequest, 1, 0, raft.ErrBusy)
		call(transport.SnapshotRequest, 1, 29*time.Second, nil) // it outlasts those that time out
		wg.Wait()
	})
}

func servingAfter(d time.Duration) meshtest.ServerFunc {
	return func(context.Context, *transport.Request) ([]byte, error) {
		time.Sleep(d)
		return nil, nil
	}
}
