package grpctransport

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/transport"
)

func TestMain(m *testing.M) {
	if os.Getenv(victimPeer) != "" {
		if err := runVictim(); err != nil {
			fmt.Fprintln(os.Stderr, "victim:", err)
			os.Exit(1)
		}
		return
	}
	goleak.VerifyTestMain(m)
}

const local = "127.0.0.1:0"

func open(t testing.TB, addr string, opts ...Option) *Transport {
	t.Helper()
	tr, err := Listen(addr, append([]Option{WithLogger(logtest.Logger(t))}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, tr.Close()) })
	return tr
}

// openWith is open with other time limits.
func openWith(t testing.TB, change Option, opts ...Option) *Transport {
	t.Helper()
	return open(t, local, append(opts, change)...)
}

func newHello(cluster, addr string) metadata.MD {
	return metadata.Pairs("jraft-wire", "1", "jraft-release", "999", "jraft-cluster", cluster, "jraft-addr", addr, "jraft-process", "p")
}

func dialPlain(addr string) (*grpc.ClientConn, error) {
	plain := grpc.WithTransportCredentials(insecure.NewCredentials())
	return grpc.NewClient("passthrough:///"+addr, plain)
}

// dialRaw opens a stream as some other program might.
func dialRaw(t *testing.T, addr string, md metadata.MD) grpc.ClientStream {
	cc, err := dialPlain(addr)
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(t.Context(), md), meshtest.Patience)
	t.Cleanup(func() { cancel(); _ = cc.Close() })
	stream, err := cc.NewStream(ctx, &streamDesc, streamMethod, grpc.ForceCodecV2(rawCodec{}))
	require.NoError(t, err)
	return stream
}

func TestWrongVersionsAreRefused(t *testing.T) {
	b := open(t, local)
	var f mesh.Incoming
	err := dialRaw(t, b.Addr(), newHello("c", "")).RecvMsg(&f)
	require.Equal(t, codes.Unavailable, status.Code(err), "no member yet")
	in := meshtest.Member(t, b, "c", "B")
	newer := newHello("c", "")
	newer.Set("jraft-wire", "2")
	for _, md := range []metadata.MD{{}, newer} {
		stream := dialRaw(t, b.Addr(), md)
		err := stream.RecvMsg(&f)
		require.Equal(t, codes.OutOfRange, status.Code(err))
		err = decodeRefusal(err, stream.Trailer())
		require.ErrorIs(t, err, transport.ErrWireVersion)
		require.Regexp(t, `the peer uses version "2?", this process "1"`, err)
	}

	meshtest.Says(t, b.Addr(), bytes.Repeat([]byte("garbage "), 1000)) // not HTTP/2 at all
	a := open(t, local, WithCluster("c"))
	meshtest.Arrives(t, a, b.Addr(), in)
}

func TestMalformedFramesAndMessages(t *testing.T) {
	b := open(t, local)
	in := meshtest.Member(t, b, "c", "B")
	good := transport.Encode(nil, &meshtest.Heartbeat(1)[0])
	flipped := bytes.Clone(good)
	flipped[20] ^= 1
	future := bytes.Clone(good)
	future[0] = 9

	stream := dialRaw(t, b.Addr(), newHello("c", "unknown:1"))
	require.NoError(t, stream.SendMsg(&mesh.Outgoing{Msgs: meshtest.Heartbeat(1), Bytes: 100}))
	meshtest.Until(t, func() bool { return len(in.Messages()) == 1 }, "the intact message arrives")
	for _, wire := range [][]byte{flipped, future, {}, good} {
		require.NoError(t, stream.SendMsg(rawFrame(append([]byte{mesh.FrameVersion, 0},
			meshtest.Prefixed(wire)...))))
	}
	meshtest.Until(t, func() bool {
		return len(in.Messages()) == 2
	}, "a bad message does not take the stream with it")
	require.Equal(t, uint64(3), b.Stats().Peers["unknown:1"].Refused)

	for _, frame := range [][]byte{
		{}, {1}, {2, 0}, {1, 0, 5}, {1, 0, 255, 255, 255, 255}, {1, 0, 5, 0, 0, 0, 1},
		append([]byte{1, 0}, meshtest.Prefixed(make([]byte, DefaultMaxMessageBytes+1))...),
	} {
		stream := dialRaw(t, b.Addr(), newHello("c", ""))
		_, err := stream.Header()
		require.NoError(t, err)
		// It may fail already, when the other side is quick to end the stream.
		_ = stream.SendMsg(rawFrame(frame))
		var f mesh.Incoming
		require.Error(t, stream.RecvMsg(&f), "%.10x", frame)
	}
	require.Len(t, in.Messages(), 2)
}

// busyStream has another message queued whenever one has been sent.
type busyStream struct {
	grpc.ClientStream
	more  func()
	pings *atomic.Int64
}

func (s busyStream) SendMsg(m any) error {
	if m.(*mesh.Outgoing).Flags&flagPing != 0 {
		s.pings.Add(1)
	}
	defer s.more()
	return s.ClientStream.SendMsg(m)
}

// TestBusyStreamsArePinged: there is always more to send, and yet both sides must hear that the
// other lives.
func TestBusyStreamsArePinged(t *testing.T) {
	var pings atomic.Int64
	b := open(t, local)
	meshtest.Member(t, b, "c", "B")
	var a *Transport
	more := func() { a.Send(b.Addr(), meshtest.Heartbeat(1)) }
	a = openWith(t, func(o *options) { o.shared.Times.Ping = time.Millisecond }, WithCluster("c"),
		WithDialOptions(grpc.WithStreamInterceptor(func(ctx context.Context, d *grpc.StreamDesc,
			cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption,
		) (grpc.ClientStream, error) {
			s, err := open(ctx, d, cc, method, opts...)
			return busyStream{s, more, &pings}, err
		})))
	more()
	meshtest.Until(t, func() bool { return pings.Load() > 3 }, "a ping goes out now and then")
	require.Zero(t, a.Stats().Peers[b.Addr()].Failures)
}

func TestStreamsWithoutPingsAreClosed(t *testing.T) {
	b := openWith(t, func(o *options) { o.shared.Times.Orphan = 50 * time.Millisecond })
	meshtest.Member(t, b, "c", "B")
	stream := dialRaw(t, b.Addr(), newHello("c", ""))
	_, err := stream.Header()
	require.NoError(t, err)
	var f mesh.Incoming
	require.ErrorContains(t, stream.RecvMsg(&f), "no ping")
}

// echo is a second service on a shared server: it answers with its own name.
var echo = grpc.ServiceDesc{
	ServiceName: "test.Echo",
	Methods: []grpc.MethodDesc{{
		MethodName: "Name",
		Handler: func(_ any, _ context.Context, decode func(any) error,
			_ grpc.UnaryServerInterceptor) (any, error) {
			var in healthpb.HealthCheckRequest
			err := decode(&in)
			return &healthpb.HealthCheckRequest{Service: "echo " + in.Service}, err
		},
	}},
}

func TestSharedServer(t *testing.T) {
	s := grpc.NewServer(ServerOptions(DefaultMaxMessageBytes)...)
	defer s.Stop()
	s.RegisterService(&echo, nil)
	b := open(t, local, WithServer(s))
	_, err := Listen(local, WithServer(s))
	require.ErrorContains(t, err, "already")
	in := meshtest.Member(t, b, "c", "B")
	a := open(t, local, WithCluster("c"))
	meshtest.Arrives(t, a, b.Addr(), in)

	for _, tr := range []*Transport{a, b} {
		cc, err := dialPlain(tr.Addr())
		require.NoError(t, err)
		h, err := healthpb.NewHealthClient(cc).Check(t.Context(),
			&healthpb.HealthCheckRequest{Service: serviceName})
		require.NoError(t, err)
		require.Equal(t, healthpb.HealthCheckResponse_SERVING, h.Status)
		var out healthpb.HealthCheckRequest
		err = cc.Invoke(t.Context(), "/test.Echo/Name", &healthpb.HealthCheckRequest{Service: "x"}, &out)
		if tr == b {
			require.NoError(t, err)
			require.Equal(t, "echo x", out.Service)
			require.NoError(t, b.Close())
			err = cc.Invoke(t.Context(), "/test.Echo/Name", &healthpb.HealthCheckRequest{Service: "x"}, &out)
			require.NoError(t, err, "the application's server is not ours to stop")
		} else {
			require.Equal(t, codes.Unimplemented, status.Code(err))
		}
		require.NoError(t, cc.Close())
	}
}

func TestServerWithoutServerOptions(t *testing.T) {
	s := grpc.NewServer()
	defer s.Stop()
	b := open(t, local, WithServer(s))
	meshtest.Member(t, b, "c", "B")
	a := open(t, local, WithCluster("c"))
	meshtest.Until(t, func() bool {
		a.Send(b.Addr(), meshtest.Heartbeat(1))
		return a.Stats().Peers[b.Addr()].Failures > 0
	}, "the attempt fails")
	require.ErrorContains(t, a.Stats().Peers[b.Addr()].LastError, "not created with ServerOptions")
}
