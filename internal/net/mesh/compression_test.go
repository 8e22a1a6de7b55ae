package mesh_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var (
	compressing    = mesh.WithCompression()
	notCompressing = mesh.Option(func(*mesh.Options) {})
)

// meteredConn counts the bytes of both directions.
type meteredConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.bytes.Add(int64(n))
	return n, err
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}

func replyWith(data []byte) meshtest.ServerFunc {
	return func(context.Context, *transport.Request) ([]byte, error) { return data, nil }
}

func TestCompressionNeedsBothEnds(t *testing.T) {
	// Even after compression, the data is large enough to travel in pieces.
	data := append(meshtest.Noise(70<<10), make([]byte, 130<<10)...)
	inMemory(t, func(t *testing.T, via carrier) {
		for _, c := range []struct {
			dialer, listener mesh.Option
			bytes            int
		}{{compressing, compressing, 70 << 10}, {compressing, notCompressing, len(data)}, {notCompressing, compressing, len(data)}} {
			var bytes atomic.Int64
			metered := mesh.WithDialer(func(ctx context.Context, addr string) (net.Conn, error) {
				conn, err := via.dial(ctx, addr)
				return meteredConn{conn, &bytes}, err
			})
			a, b := via.open(t, local, mesh.WithCluster("c"), c.dialer, metered), via.open(t, local, c.listener)
			in := meshtest.Member(t, b, "c", "B")
			meshtest.Serving(t, b, replyWith(data))

			a.Send(b.Addr(), meshtest.Command(data))
			meshtest.Until(t, func() bool { return len(in.Messages()) == 1 }, "the command arrives")
			require.Equal(t, meshtest.Command(data), in.Messages())
			require.InEpsilon(t, c.bytes, bytes.Swap(0), 0.2)

			reply, err := meshtest.Fetch(a, b.Addr())
			require.NoError(t, err)
			require.Equal(t, data, reply)
			require.InEpsilon(t, c.bytes, bytes.Load(), 0.2)
		}
	})
}

// The test uses real sockets, because only those let Send write a small frame from the caller's goroutine.
func TestSingleCommandsAreCompressedButHeartbeatsAreNot(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		a, b := via.open(t, local, mesh.WithCluster("c"), compressing), via.open(t, local, compressing)
		in := meshtest.Member(t, b, "c", "B")
		received := func() int { return int(b.Stats().Peers[a.Addr()].ReceivedBytes) }
		command := meshtest.Command(append(meshtest.Noise(500), make([]byte, 500)...))
		for i := range 20 {
			a.Send(b.Addr(), command)
			meshtest.Until(t, func() bool { return len(in.Messages()) > i }, "the command arrives")
		}
		require.Less(t, received(), 20*500/2, "later commands refer to earlier ones")

		var heartbeats mesh.Outgoing
		for range 500 {
			heartbeats.Msgs = append(heartbeats.Msgs, meshtest.Heartbeat(1)...)
		}
		a.Send(b.Addr(), heartbeats.Msgs)
		plain := len(heartbeats.Append(nil))
		meshtest.Until(t, func() bool { return received() >= plain }, "the heartbeats arrive uncompressed")
	})
}

func TestCompressionIsNegotiatedAgainAfterARestart(t *testing.T) {
	inMemory(t, func(t *testing.T, via carrier) {
		a, data := via.open(t, local, mesh.WithCluster("c"), compressing), make([]byte, 1000)
		for _, option := range []mesh.Option{compressing, compressing, notCompressing, compressing} {
			b := via.open(t, "127.0.0.1:99", option)
			in := meshtest.Member(t, b, "c", "B")
			meshtest.Serving(t, b, replyWith(data))
			var reply []byte
			meshtest.Until(t, func() bool {
				a.Send(b.Addr(), meshtest.Command(data))
				reply, _ = meshtest.Fetch(a, b.Addr())
				return reply != nil && len(in.Messages()) > 0
			}, "a command and a reply arrive")
			require.Equal(t, data, reply)
			require.Equal(t, meshtest.Command(data), in.Messages()[:1])
			require.Zero(t, b.Stats().BadConnections+b.Stats().Peers[a.Addr()].Refused)
			require.NoError(t, b.Close())
		}
	})
}

func TestLimitsApplyToTheUncompressedSize(t *testing.T) {
	const limit = 8 << 10
	inMemory(t, func(t *testing.T, via carrier) {
		small := via.open(t, local, compressing, mesh.WithMaxMessageBytes(limit))
		in := meshtest.Member(t, small, "c", "B")
		for _, data := range [][]byte{make([]byte, limit), meshtest.Noise(limit)} {
			b := via.open(t, local, compressing)
			meshtest.Serving(t, b, replyWith(data))
			reply, err := meshtest.Fetch(small, b.Addr())
			require.NoError(t, err)
			require.Equal(t, data, reply)
		}

		large := via.open(t, local, compressing)
		meshtest.Serving(t, large, meshtest.ChunkOf(limit+1))
		_, err := meshtest.Fetch(small, large.Addr())
		require.ErrorIs(t, err, raft.ErrTooLarge)

		large.Send(small.Addr(), meshtest.Bulk(1<<20))
		meshtest.Until(t, func() bool { return large.Stats().Peers[small.Addr()].Failures > 0 }, "the stream is closed")
		require.ErrorContains(t, large.Stats().Peers[small.Addr()].LastError, "compressed data expands to")
		require.Empty(t, in.Messages())
	})
}
