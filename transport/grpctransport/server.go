package grpctransport

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/net/mesh"
)

// These are the gRPC service and method names on the wire.
const (
	serviceName  = "jraft.Transport"
	streamName   = "Stream"
	streamMethod = "/" + serviceName + "/" + streamName
	callName     = "Fetch"
	callMethod   = "/" + serviceName + "/" + callName
)

var streamDesc = grpc.StreamDesc{StreamName: streamName, ClientStreams: true, ServerStreams: true}

func (t *Transport) serviceDesc() *grpc.ServiceDesc {
	d := streamDesc
	d.Handler = func(_ any, stream grpc.ServerStream) error { return t.serve(stream) }
	f := grpc.StreamDesc{StreamName: callName, ServerStreams: true,
		Handler: func(_ any, stream grpc.ServerStream) error { return t.serveCall(stream) }}
	return &grpc.ServiceDesc{ServiceName: serviceName, Streams: []grpc.StreamDesc{d, f}}
}

// serverReadBytes is the read buffer size of each connection of the transport's own server. It is large so that large
// frames need few reads. Strangers get such a buffer too, so a larger one would raise the memory that they can take.
const serverReadBytes = 64 << 10

func (t *Transport) serverOptions() []grpc.ServerOption {
	creds := insecure.NewCredentials()
	if t.o.shared.TLS != nil {
		creds = credentials.NewTLS(t.o.shared.TLS.Server())
	}
	opts := append(streamOptions(t.o.shared.MaxMessageBytes),
		serverCodec(), grpc.MaxConcurrentStreams(mesh.MaxCalls), grpc.ReadBufferSize(serverReadBytes),
		grpc.ConnectionTimeout(2*t.o.shared.Times.Connect), grpc.Creds(sniffingCredentials{creds, t}))
	return append(opts, t.o.serverOptions...)
}

func (t *Transport) listen() {
	err := t.server.Serve(t.listener)
	if err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		t.mesh.ListenerFailed(err)
	}
}

// serve is the receiving side of a stream.
func (t *Transport) serve(stream grpc.ServerStream) error {
	r, err := t.authenticate(stream)
	if err != nil {
		return err
	}
	if err := stream.SendHeader(metadata.MD(t.mesh.Welcome(r))); err != nil {
		return err
	}
	err = t.mesh.ServeStream(r, &inStream{stream: stream})
	if _, ofGRPC := status.FromError(err); ofGRPC {
		return err
	}
	return refuse(stream.Context(), err)
}

// connOf returns the connection of a stream or call, or nil if the server belongs to the application.
func (t *Transport) connOf(ctx context.Context) *mesh.Conn {
	if p, ok := grpcpeer.FromContext(ctx); ok && t.o.server == nil {
		return t.mesh.ConnFrom(p.Addr)
	}
	return nil
}

// inStream implements [mesh.InStream], the receiving end of a message stream.
type inStream struct {
	stream   grpc.ServerStream
	assembly assembly
}

func (s *inStream) Receive(f *mesh.Incoming) error {
	s.assembly.frame = f
	for {
		if err := s.stream.RecvMsg(&s.assembly); err != nil {
			s.assembly.free()
			return err
		}
		if !s.assembly.isPartial() {
			return nil
		}
		f.ReportProgress()
	}
}

func (s *inStream) Send(f *mesh.Outgoing) error { return s.stream.SendMsg(f) }
