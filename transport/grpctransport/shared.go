package grpctransport

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// WithServer uses the application's gRPC server, so that one port has its services and raft. Create
// the server with [ServerOptions] and [ServerCredentials], register the application's services, and then call Listen,
// which adds the raft service and the standard health service, and starts to serve. Don't call Serve yourself.
// examples/grpc is a whole program.
//
// Calls can arrive as soon as Listen has been called, which is before node.Start. So the application's handlers must
// wait for the member, or return Unavailable, as a server of package grpcservice does.
//
// The server's stream interceptors also see raft's streams, whose methods begin with "/jraft.Transport/". An
// interceptor that demands a token must let those pass; the transport authenticates them by certificates.
//
// To shut down, first let the application's calls finish, because they need the member. GracefulStop can't do that
// while raft uses the server. So refuse new calls, and wait until the open ones have ended, as Drain of package grpcservice
// does. Then call:
//
//	n.Stop(ctx)      // hands leadership over, for which it needs the server
//	t.Close()        // ends raft's streams and closes the listener
//	s.GracefulStop() // sends the last replies, and waits for the clients' streams, such as health watches
//
// If GracefulStop comes first, raft's streams stay open for five seconds, so that calls in progress can finish. After
// that, the member receives no more messages.
//
// If the server was not created with ServerOptions, each stream is refused, with a warning in the
// log of both sides.
//
// The transport protects its own services by certificates, and the server's credentials protect the
// application's. Credentials of your own must verify the certificates of peers, and load renewed certificates
// themselves; see [WithTLS]. The transport does not limit the connections and streams of an application's server, nor
// the memory that they take. If clients that you don't trust reach the port, use another port for raft.
func WithServer(s *grpc.Server) Option {
	return func(o *options) {
		o.shared.Require(s != nil, "WithServer needs a server; leave the option out to have one created")
		o.server = s
	}
}

// ServerOptions returns the options for a server that is passed to [WithServer]: room for the
// largest message, and flow control windows of 8 MiB. maxMessageBytes is the value of
// [WithMaxMessageBytes].
//
// The options also apply to the application's services, and limit headers to 16 KiB. Connections without a stream are
// closed after two minutes, and dead connections after 15 seconds. To override an option, pass your own after these.
// You may register other codecs, but don't force a codec on the whole server. If you set a MaxConnectionAge, leave
// MaxConnectionAgeGrace at its default, or allow a few seconds more than sending the largest command takes. Peers move their
// streams to new connections in that time, and a message that is cut off is sent again from its start.
func ServerOptions(maxMessageBytes int) []grpc.ServerOption {
	return append(streamOptions(maxMessageBytes), grpc.ChainStreamInterceptor(markPrepared))
}

// prepared is a context key that proves that the gRPC server was created with [ServerOptions]. Streams without it are
// rejected, because a server without those options would seem to work until the first large message.
type prepared struct{}

func markPrepared(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo,
	handler grpc.StreamHandler) error {
	if info.FullMethod == streamMethod || info.FullMethod == callMethod {
		stream = contextStream{stream, context.WithValue(stream.Context(), prepared{}, true)}
	}
	return handler(srv, stream)
}

// contextStream wraps a gRPC stream to override its context.
type contextStream struct {
	grpc.ServerStream
	ctx context.Context
}

// Context implements [grpc.ServerStream].
func (s contextStream) Context() context.Context { return s.ctx }

// checkServer returns an error if the server can't read what peers send.
func (t *Transport) checkServer(stream grpc.ServerStream) error {
	var problem string
	switch {
	case t.o.server != nil && stream.Context().Value(prepared{}) == nil:
		problem = "the server given WithServer was not created with ServerOptions"
	case !usesCodec(stream):
		problem = "the server forces another codec; register that with encoding.RegisterCodecV2 instead"
	default:
		return nil
	}
	err := status.Error(codes.Internal, problem)
	t.mesh.CountRefusal(err)
	return err
}

// sharedListener is the listener of an application's server. It calls onClose when it is closed, which is the only
// sign that the server is stopping.
type sharedListener struct {
	net.Listener
	onClose func()
}

// Close implements [net.Listener].
func (l sharedListener) Close() error {
	l.onClose()
	return l.Listener.Close()
}

// listenShared runs the application's server.
func (t *Transport) listenShared() {
	if hasServerCredentials.Load() {
		t.introduce()
	}
	t.listen()
}

// leaveServer ends raft's streams after the application has begun to stop its server. GracefulStop waits for all
// streams, and raft's streams never end by themselves.
func (t *Transport) leaveServer() {
	select {
	case <-t.mesh.Context().Done():
	case <-time.After(t.o.linger):
		t.o.shared.Logger.Warn("grpctransport: the server was stopped before the transport, so " +
			"peers no longer reach this process; call Node.Stop and Transport.Close before GracefulStop")
		t.mesh.StopServing()
	}
}
