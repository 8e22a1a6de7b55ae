package mesh_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/raft"
)

// wan connects transports in virtual time, with mutual TLS and default options. A member's id
// is also the name of its host.
type wan struct {
	*netproxy.Network
	t         *testing.T
	via       carrier
	roundTrip time.Duration
	tls       func(id raft.PeerID) meshtest.Configs
	listeners sync.Map // host to *bufconn.Listener
}

func onWAN(t *testing.T, roundTrip time.Duration, test func(t *testing.T, w *wan)) {
	onBoth(t, func(t *testing.T, via carrier) { via.onWAN(t, roundTrip, test) })
}

func (via carrier) onWAN(t *testing.T, roundTrip time.Duration, test func(t *testing.T, w *wan)) {
	synctest.Test(t, func(t *testing.T) {
		ca := meshtest.NewAuthority(t)
		w := &wan{Network: netproxy.New(), t: t, via: via, roundTrip: roundTrip}
		w.tls = func(id raft.PeerID) meshtest.Configs {
			return meshtest.ConfigsOf(meshtest.Issue(t, &ca, time.Time{}, "raft://c/"+string(id)), &ca)
		}
		t.Cleanup(w.Close)
		w.SetDelay(netproxy.Any, netproxy.Any, roundTrip/2)
		test(t, w)
	})
}

// betweenRegions runs a test with round trips as within a continent, and between two. Only the
// harder case runs on both carriers, to save time.
func betweenRegions(t *testing.T, test func(t *testing.T, w *wan)) {
	t.Run("40ms", func(t *testing.T) { overGRPC.onWAN(t, 40*time.Millisecond, test) })
	t.Run("150ms", func(t *testing.T) { onWAN(t, 150*time.Millisecond, test) })
}

// wanAddr returns the address of a member whose id is one letter. No socket has it.
func wanAddr(id raft.PeerID) string { return fmt.Sprint("127.0.0.1:", id[0]) }

func (w *wan) open(id raft.PeerID, opts ...mesh.Option) *Transport {
	l := bufconn.Listen(64 << 10)
	w.listeners.Store(string(id), l)
	dial := func(_ context.Context, addr string) (net.Conn, error) {
		var to rune
		if _, err := fmt.Sscanf(addr, "127.0.0.1:%d", &to); err != nil {
			return nil, err
		}
		return w.Pipe(string(id), string(to), func() (net.Conn, error) {
			if l, ok := w.listeners.Load(string(to)); ok {
				return l.(*bufconn.Listener).Dial()
			}
			return nil, net.ErrClosed
		}), nil
	}
	return w.via.open(w.t, "", append([]mesh.Option{mesh.WithListener(l), mesh.WithCluster("c"),
		mesh.WithDialer(dial), mesh.WithTLS(w.tls(id).Both())},
		opts...)...)
}

// bulkConn returns the connection between two hosts that has carried the most.
func (w *wan) bulkConn(from, to raft.PeerID) (bulk *netproxy.Conn) {
	for _, c := range w.Conns(string(from), string(to)) {
		if bulk == nil || c.Bytes() > bulk.Bytes() {
			bulk = c
		}
	}
	return bulk
}
