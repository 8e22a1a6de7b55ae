package mesh_test

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
)

// mux behaves as some multiplexers do: it ignores Close, and leaves deadlines on connections, which
// all have the same remote address.
type mux struct {
	*bufconn.Listener
	dials, closes atomic.Int64
}

func (m *mux) Close() error {
	m.closes.Add(1)
	return nil
}

func (m *mux) Accept() (net.Conn, error) { return leaveDeadline(m.Listener.Accept()) }

func (m *mux) dial(ctx context.Context, _ string) (net.Conn, error) {
	m.dials.Add(1)
	return leaveDeadline(m.DialContext(ctx))
}

func leaveDeadline(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return c, c.SetDeadline(time.Now().Add(time.Second))
}

func TestListenerOfAMultiplexer(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		synctest.Test(t, func(t *testing.T) {
			m := &mux{Listener: bufconn.Listen(64 << 10)}
			b := via.open(t, "shared:4002", mesh.WithListener(m), mesh.WithLogger(nil))
			a := via.open(t, "", mesh.WithListener(bufconn.Listen(1)), mesh.WithDialer(m.dial),
				mesh.WithCluster("c"),
				mesh.WithLogger(nil))
			require.Equal(t, "shared:4002", b.Addr())
			require.Equal(t, "bufconn", a.Addr())
			in := meshtest.Member(t, b, "c", meshtest.Heartbeat(1)[0].To)

			for range 3 {
				a.Send(b.Addr(), meshtest.Heartbeat(1))
				a.Send(b.Addr(), meshtest.Bulk(2*mesh.UnprovenBytes))
				time.Sleep(5 * time.Second)
			}
			require.Len(t, in.Messages(), 6)
			require.EqualValues(t, 2, m.dials.Load(), "no connection has ended at its deadline")

			require.NoError(t, a.Close())
			require.NoError(t, b.Close())
			require.EqualValues(t, 1, m.closes.Load())
			late, err := m.Dial()
			require.NoError(t, err)
			_, err = late.Read(make([]byte, 1))
			require.ErrorIs(t, err, io.EOF)
		})
	})
}

func TestNilListenerIsRefused(t *testing.T) {
	onBoth(t, func(t *testing.T, via carrier) {
		_, err := via.listen(local, mesh.WithListener(nil))
		require.ErrorContains(t, err, "WithListener needs a listener")
	})
}
