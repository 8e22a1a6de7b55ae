package grpctransport

import (
	"context"
	"encoding/binary"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// TestMembersConnectWithoutFreeDescriptors: the process of a member runs out of descriptors, first
// because of unknown clients, who must leave it some, and then because of itself, which must not
// end what is connected.
func TestMembersConnectWithoutFreeDescriptors(t *testing.T) {
	p := newPair(t, false, 200)
	p.trip(t)
	var held []net.Conn
	for range 300 {
		c, err := net.Dial("tcp", p.b.addr)
		require.NoError(t, err)
		held = append(held, c)
	}
	p.trip(t)
	free, err := strconv.Atoi(p.b.ask(t, "open"))
	require.NoError(t, err)
	require.Greater(t, free, 100, "files that can be opened meanwhile")
	for range 20 {
		p.trip(t)
	}
	require.Zero(t, p.a.Stats().Peers[p.b.addr].Failures)
	for _, c := range held {
		_ = c.Close()
	}
	late := open(t, local, WithCluster("c"))
	late.Send(p.b.addr, meshtest.Heartbeat(1)) // it waits for a descriptor
	p.b.ask(t, "close")
	meshtest.Until(t, func() bool {
		late.Send(p.b.addr, meshtest.Heartbeat(1))
		return late.Stats().Peers[p.b.addr].Connected
	}, "new members get in once there are descriptors")
}

// raw dials and opens a stream.
func raw(t *testing.T, addr string, window uint32, path string) (*rawHTTP2, uint32) {
	c, err := dialHTTP2(addr, nil, window)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	id, err := c.open(path, knowsCluster...)
	require.NoError(t, err)
	return c, id
}

func TestIncompleteRequestsAreClosed(t *testing.T) {
	b := openWith(t, func(o *options) { o.shared.Times.Request = 50 * time.Millisecond })
	meshtest.Member(t, b, "c", "B")
	for _, path := range []string{healthCheck, "/grpc.health.v1.Health/Watch", callMethod} {
		c, id := raw(t, b.Addr(), 1<<16, path)
		_ = c.data(id, messageOf([]byte("a part"), 100), 0) // on a busy machine, the connection may be closed already
		c.closed(t)
	}
}

func TestHealthWatchMayLastForever(t *testing.T) {
	slow.Test(t)
	b := open(t, local)
	cc, err := dialPlain(b.Addr())
	require.NoError(t, err)
	defer cc.Close()
	for range 3 * (128 << 10) / callBytes { // three times what may be pending
		_, err := healthpb.NewHealthClient(cc).Check(t.Context(), &healthpb.HealthCheckRequest{})
		require.NoError(t, err)
	}
	require.Zero(t, b.Stats().BadConnections)
}

// TestUnreadReplies count as served until their connection is closed.
func TestUnreadReplies(t *testing.T) {
	slow.Test(t)
	b := openWith(t, func(o *options) { o.shared.Times.Call = 300 * time.Millisecond })
	meshtest.Serving(t, b, meshtest.ChunkOf(1<<20))
	a := open(t, local, WithCluster("c"))
	_, err := meshtest.Fetch(a, b.Addr())
	require.NoError(t, err)
	c, id := raw(t, b.Addr(), 0, callMethod)
	for i := range transport.MaxConcurrentRequests {
		if i > 0 {
			id, err = c.open(callMethod, knowsCluster...)
			require.NoError(t, err)
		}
		require.NoError(t, c.data(id, fetchRequest(t), flagEndStream))
		require.NoError(t, c.answered())
	}
	_, err = meshtest.Fetch(a, b.Addr())
	require.ErrorIs(t, err, raft.ErrBusy)
	c.closed(t)
	meshtest.Until(t, func() bool {
		_, err := meshtest.Fetch(a, b.Addr())
		return err == nil
	}, "the others are served again")
}

// TestConnectionsThatAreNotReadAreClosed: here it is TCP that does not let anything through.
func TestConnectionsThatAreNotReadAreClosed(t *testing.T) {
	b := openWith(t, func(o *options) { o.shared.Times.Write = 100 * time.Millisecond })
	var served atomic.Int64
	allSent, chunk := make(chan struct{}), make([]byte, 8<<20)
	meshtest.Serving(t, b, func(context.Context, *transport.Request) ([]byte, error) {
		served.Add(1)
		select { // the time limit must not begin while the test still sends
		case <-allSent:
		case <-t.Context().Done():
		}
		return chunk, nil
	})
	c, id := raw(t, b.Addr(), 1<<30, callMethod)
	require.NoError(t, c.frame(frameWindow, 0, 0, binary.BigEndian.AppendUint32(nil, 1<<30)))
	for range 4 {
		require.NoError(t, c.data(id, fetchRequest(t), flagEndStream))
		var err error
		id, err = c.open(callMethod, knowsCluster...)
		require.NoError(t, err)
	}
	meshtest.Until(t, func() bool { return served.Load() == 4 }, "the requests are served")
	close(allSent)
	meshtest.Until(t, func() bool {
		return c.frame(frameWindow, 0, 0, []byte{0, 0, 0, 1}) != nil
	}, "the connection is closed")
}

func TestMalformedFramesEndTheStream(t *testing.T) {
	b := open(t, local)
	meshtest.Member(t, b, "c", "B")
	stream := dialRaw(t, b.Addr(), newHello("c", ""))
	_, err := stream.Header()
	require.NoError(t, err)
	// Empty messages. Sending may fail already.
	_ = stream.SendMsg(append(rawFrame{mesh.FrameVersion, 0}, make([]byte, 80_000)...))
	require.ErrorContains(t, stream.RecvMsg(&mesh.Incoming{}), "malformed")
}
