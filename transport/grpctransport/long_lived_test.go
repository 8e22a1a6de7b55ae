package grpctransport

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// memoryPort is a listener in memory, for tests in virtual time. It counts the attempts to connect.
type memoryPort struct {
	*bufconn.Listener
	dials   atomic.Int64
	refuses atomic.Bool
}

func newMemoryPort() *memoryPort { return &memoryPort{Listener: bufconn.Listen(64 << 10)} }

func (p *memoryPort) dial(ctx context.Context, _ string) (net.Conn, error) {
	p.dials.Add(1)
	if p.refuses.Load() {
		return nil, syscall.ECONNREFUSED
	}
	return p.DialContext(ctx)
}

// sendHeartbeats sends one every 50 ms, and requires each to arrive before the next.
func sendHeartbeats(t *testing.T, from *Transport, in *meshtest.Inbox, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		before := len(in.Messages())
		from.Send("b:1", meshtest.Heartbeat(1))
		time.Sleep(50 * time.Millisecond)
		require.Len(t, in.Messages(), before+1)
	}
}

func TestGoAwayDelaysNoMessage(t *testing.T) {
	for _, c := range []struct {
		name                string
		age, grace          time.Duration
		refusesUntil        time.Duration // counted from the first second
		minDials, mostDials int64
	}{
		{"short grace", 3 * time.Second, 200 * time.Millisecond, 0, 4, 5},
		{"first attempts fail", 3 * time.Second, 5 * time.Second, 4 * time.Second, 6, 10},
		{"one stream for each connection", time.Millisecond, 0, 0, 1, 1},
	} {
		bubble.Run(t, c.name, func(t *testing.T) {
			port := newMemoryPort()
			s := applicationServer(t, grpc.KeepaliveParams(keepalive.ServerParameters{
				MaxConnectionAge: c.age, MaxConnectionAgeGrace: c.grace}))
			in := meshtest.Member(t, open(t, "b:1", WithServer(s), WithListener(port)), "c", "B")
			var logs meshtest.Log
			a := open(t, "a:1", WithCluster("c"), WithListener(newMemoryPort()), WithDialer(port.dial), WithLogger(logs.Logger()))

			sendHeartbeats(t, a, in, time.Second)
			port.refuses.Store(true)
			sendHeartbeats(t, a, in, c.refusesUntil)
			port.refuses.Store(false)
			sendHeartbeats(t, a, in, 11*time.Second-c.refusesUntil)

			require.Zero(t, logs.Count("peer unreachable"))
			require.GreaterOrEqual(t, port.dials.Load(), c.minDials)
			require.LessOrEqual(t, port.dials.Load(), c.mostDials)
		})
	}
}

// The client answers a ping every ten seconds, and sends nothing else.
func TestHealthWatchLastsForDays(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		port := newMemoryPort()
		b := open(t, "b:1", WithListener(port))
		cc, err := grpc.NewClient("passthrough:///b:1", grpc.WithContextDialer(port.dial),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		require.NoError(t, err)
		defer cc.Close()
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(48*time.Hour, cancel)
		watch, err := healthpb.NewHealthClient(cc).Watch(ctx, &healthpb.HealthCheckRequest{})
		require.NoError(t, err)
		_, err = watch.Recv()
		require.NoError(t, err)

		_, err = watch.Recv()

		require.Equal(t, codes.Canceled, status.Code(err), "%v", err)
		require.Zero(t, b.Stats().BadConnections)
	})
}
