package grpctransport

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// carrier implements [mesh.Carrier] with gRPC.
type carrier struct{ o *options }

// writeBytes is the size of gRPC's write buffers, and so of its largest write. An idle connection holds no such buffer.
const writeBytes = 256 << 10

// dial returns a new connection to the peer. The application's dial options come last, so they override the defaults.
func (c carrier) dial(to mesh.Route, more ...grpc.DialOption) (*grpc.ClientConn, error) {
	o := c.o
	opts := []grpc.DialOption{
		grpc.WithTransportCredentials(newClientCredentials(o.shared.TLS, to)),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return to.Dial(ctx)
		}),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: o.shared.Times.BackoffMin, Multiplier: 2,
				MaxDelay: o.shared.Times.BackoffMax},
			MinConnectTimeout: o.shared.Times.Connect,
		}),
		grpc.WithDisableRetry(), // gRPC's retries would buffer copies of everything sent
		grpc.WithDisableServiceConfig(),
		grpc.WithIdleTimeout(0),
		grpc.WithWriteBufferSize(writeBytes),
		grpc.WithStaticStreamWindowSize(mesh.WindowBytes),
		grpc.WithStaticConnWindowSize(mesh.WindowBytes),
	}
	// The address may contain anything that the dialer understands. It must not be parsed as a URL.
	target := "passthrough:///" + url.PathEscape(to.Addr)
	return grpc.NewClient(target, append(append(opts, more...), o.dialOptions...)...)
}

func (c carrier) OpenStream(ctx context.Context, to mesh.Route, hello mesh.Header) (
	mesh.OutStream, mesh.Greeting, error) {
	// The reporter is no call option, because that would replace one in the application's default call options.
	cc, err := c.dial(to, grpc.WithPerRPCCredentials(certificateReporter{}))
	if err != nil {
		return nil, mesh.Greeting{}, err
	}
	s := &outStream{cc: cc}
	header, err := s.open(metadata.NewOutgoingContext(ctx, metadata.MD(hello)), c.o)
	if err != nil {
		s.Close()
		return nil, mesh.Greeting{}, err
	}
	return s, greeting(s.Context(), header), nil
}

// outStream implements [mesh.OutStream], the sending end of a message stream.
type outStream struct {
	grpc.ClientStream
	cc *grpc.ClientConn
}

// open starts the stream and returns the peer's header.
func (s *outStream) open(ctx context.Context, o *options) (header metadata.MD, err error) {
	s.ClientStream, err = s.cc.NewStream(ctx, &streamDesc, streamMethod, callCodec(),
		grpc.WaitForReady(false), grpc.MaxCallRecvMsgSize(mesh.MaxFrameBytes(o.shared.MaxMessageBytes)))
	if err != nil {
		return nil, err
	}
	if header, err = s.Header(); err != nil || mesh.Header(header).IsHello() {
		return header, err
	}
	if err := s.Receive(new(mesh.Incoming)); err != nil { // the peer rejected the stream, and its status has the reason
		return nil, err
	}
	return nil, fmt.Errorf("%w: the peer did not answer the handshake", raft.ErrCorrupt)
}

func (s *outStream) Send(f *mesh.Outgoing) error {
	if f.Bytes > pieceBytes {
		return sendPieces(s, f)
	}
	return s.SendMsg(f)
}

func (s *outStream) Receive(f *mesh.Incoming) error {
	if err := s.RecvMsg(f); err != nil {
		return decodeRefusal(err, s.Trailer())
	}
	return nil
}

// AwaitRetirement implements [mesh.RetiringStream]. A GOAWAY frame takes the connection out of the state Ready.
func (s *outStream) AwaitRetirement(ctx context.Context) bool {
	// gRPC may open a stream just before it reports that the connection is ready.
	return s.cc.WaitForStateChange(ctx, connectivity.Connecting) && s.cc.WaitForStateChange(ctx, connectivity.Ready)
}

func (s *outStream) Close() { _ = s.cc.Close() }

// callReadBytes is the read buffer size of the connection for calls. It is large so that large replies need few
// reads.
const callReadBytes = 256 << 10

func (c carrier) NewCaller(to mesh.Route, hello mesh.Header) (mesh.Caller, error) {
	cc, err := c.dial(to, grpc.WithReadBufferSize(callReadBytes))
	return &caller{c.o, cc, metadata.MD(hello)}, err
}

// caller implements [mesh.Caller], the connection for calls to one peer.
type caller struct {
	o     *options
	cc    *grpc.ClientConn
	hello metadata.MD
}

func (c *caller) Call(ctx context.Context, wire, buffer []byte) ([]byte, mesh.Greeting, error) {
	var header, trailer metadata.MD
	var p grpcpeer.Peer
	in := replyIn{buffer: buffer}
	ctx = metadata.NewOutgoingContext(ctx, c.hello)
	err := c.cc.Invoke(ctx, callMethod, &request{wire}, &in, callCodec(), grpc.WaitForReady(false),
		grpc.MaxCallRecvMsgSize(c.o.shared.MaxReplyBytes()), grpc.Header(&header), grpc.Trailer(&trailer),
		grpc.Peer(&p))
	if err != nil {
		decoded := decodeRefusal(err, trailer)
		if decoded == err && status.Code(err) == codes.Unavailable {
			decoded = fmt.Errorf("%w: %w", transport.ErrUnreachable, err)
			if p.Addr != nil { // a connection was established, so the peer may have received the request
				decoded = fmt.Errorf("%w: %w", decoded, io.ErrUnexpectedEOF)
			}
		}
		return nil, mesh.Greeting{Header: mesh.Header(header)}, decoded
	}
	return in.reply, greeting(grpcpeer.NewContext(ctx, &p), header), nil
}

func (c *caller) State() mesh.CallerState {
	if c.cc.GetState() == connectivity.TransientFailure {
		return mesh.BackingOff
	}
	return mesh.Usable
}

func (c *caller) Close() { _ = c.cc.Close() }
