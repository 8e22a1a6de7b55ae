package grpctransport

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
)

type jsonCodec struct{}

func (jsonCodec) Name() string                    { return "json" }
func (jsonCodec) Marshal(v any) ([]byte, error)   { return json.Marshal(v) }
func (jsonCodec) Unmarshal(b []byte, v any) error { return json.Unmarshal(b, v) }

func init() { encoding.RegisterCodec(jsonCodec{}) }

func applicationServer(t *testing.T, more ...grpc.ServerOption) *grpc.Server {
	s := grpc.NewServer(append(ServerOptions(DefaultMaxMessageBytes), more...)...)
	t.Cleanup(s.Stop)
	return s
}

// watching returns a client that has that many watches of the health service open.
func watching(t *testing.T, addr string, watches int) healthpb.HealthClient {
	cc, err := dialPlain(addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = cc.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	c := healthpb.NewHealthClient(cc)
	for range watches {
		w, err := c.Watch(ctx, &healthpb.HealthCheckRequest{})
		require.NoError(t, err)
		_, err = w.Recv()
		require.NoError(t, err)
	}
	return c
}

func returns(t *testing.T, f func()) {
	t.Helper()
	meshtest.Until(t, func() bool { f(); return true }, "the call returns")
}

func TestGracefulStopAfterClose(t *testing.T) {
	s := applicationServer(t)
	b := openWith(t, func(o *options) { o.linger = time.Hour }, WithServer(s))
	meshtest.Arrives(t, open(t, local, WithCluster("c")), b.Addr(), meshtest.Member(t, b, "c", "B"))
	watching(t, b.Addr(), 1)
	require.NoError(t, b.Close())
	returns(t, s.GracefulStop)
}

func TestGracefulStopBeforeClose(t *testing.T) {
	var logs meshtest.Log
	s := applicationServer(t)
	b := openWith(t, func(o *options) { o.linger = time.Millisecond }, WithServer(s),
		WithLogger(logs.Logger()))
	meshtest.Arrives(t, open(t, local, WithCluster("c")), b.Addr(), meshtest.Member(t, b, "c", "B"))
	watching(t, b.Addr(), 1)
	returns(t, s.GracefulStop)
	require.Equal(t, 1, logs.Count("before GracefulStop"))
}

func TestCloseDuringGracefulStop(t *testing.T) {
	s := applicationServer(t)
	healthpb.RegisterHealthServer(s, health.NewServer())
	a := open(t, local, WithCluster("c"))
	b := openWith(t, func(o *options) { o.linger = time.Hour }, WithServer(s))
	in := meshtest.Member(t, b, "c", "B")
	meshtest.Arrives(t, a, b.Addr(), in)
	c := watching(t, b.Addr(), 1) // the application's own call, which does not end
	go s.GracefulStop()
	meshtest.Until(t, func() bool {
		_, err := c.Check(t.Context(), &healthpb.HealthCheckRequest{})
		return err != nil
	}, "the server takes no more calls")
	meshtest.Arrives(t, a, b.Addr(), in)
	returns(t, func() { _ = b.Close() })
}

func TestSharedServerKeepsOtherCodecs(t *testing.T) {
	b := open(t, local, WithServer(applicationServer(t)))
	_, err := watching(t, b.Addr(), 0).Check(t.Context(), &healthpb.HealthCheckRequest{},
		grpc.CallContentSubtype("json"))
	require.NoError(t, err)
}

func TestSharedServerThatForcesACodec(t *testing.T) {
	forced := grpc.ForceServerCodecV2(encoding.GetCodecV2("proto"))
	b := open(t, local, WithServer(applicationServer(t, forced)))
	_, err := open(t, local, WithCluster("c")).Call(t.Context(), b.Addr(), meshtest.RequestTo("g"))
	require.ErrorContains(t, err, "forces another codec")
}

func TestWatchesBlockNoCallsOnASharedServer(t *testing.T) {
	b := open(t, local, WithServer(applicationServer(t)))
	_, err := watching(t, b.Addr(), 2*mesh.MaxCalls).Check(t.Context(), &healthpb.HealthCheckRequest{})
	require.NoError(t, err)
}
