package grpctransport

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

// callBytes estimates the size of a health check request, including headers. After reading one, the server releases
// this many bytes of the connection's buffer limit.
const callBytes = 256

// healthDesc returns the standard health service, with two additions: it authenticates the client
// before it reads the request, and reads with a time limit.
func (t *Transport) healthDesc() *grpc.ServiceDesc {
	d := healthpb.Health_ServiceDesc
	d.Methods = slices.Clone(d.Methods)
	for i, m := range d.Methods {
		d.Methods[i].Handler = func(srv any, ctx context.Context, decode func(any) error,
			interceptor grpc.UnaryServerInterceptor) (any, error) {
			if err := t.authorizeHealth(ctx); err != nil {
				return nil, err
			}
			return m.Handler(srv, ctx, func(v any) error { return t.readInTime(ctx, v, decode) },
				interceptor)
		}
	}
	d.Streams = slices.Clone(d.Streams)
	for i, s := range d.Streams {
		d.Streams[i].Handler = func(srv any, stream grpc.ServerStream) error {
			if err := t.authorizeHealth(stream.Context()); err != nil {
				return err
			}
			ctx, cancel := context.WithCancel(stream.Context())
			defer cancel()
			// End the health Watch stream when the transport stops serving. GracefulStop would otherwise wait for it
			// forever.
			defer context.AfterFunc(t.mesh.Serving(), cancel)()
			return s.Handler(srv, timedStream{contextStream{stream, ctx}, t})
		}
	}
	return &d
}

// authorizeHealth rejects clients whose certificate does not name a member, unless [WithOpenHealth] is set.
func (t *Transport) authorizeHealth(ctx context.Context) error {
	if t.o.shared.TLS == nil || t.o.openHealth {
		return nil
	}
	if err := t.mesh.CheckCertificate(greeting(ctx, nil).TLS); err != nil {
		return refuse(ctx, err)
	}
	return nil
}

// readInTime reads a request. It closes the connection if the request does not arrive in time.
func (t *Transport) readInTime(ctx context.Context, v any, read func(any) error) error {
	in := t.connOf(ctx)
	timer := time.AfterFunc(t.o.shared.Times.Request, in.Abort)
	defer timer.Stop()
	err := read(v)
	if err == nil {
		in.Consumed(callBytes)
	}
	return err
}

// timedStream is a stream whose connection is closed if a request takes longer than Times.Request to arrive.
type timedStream struct {
	grpc.ServerStream
	t *Transport
}

// RecvMsg implements [grpc.ServerStream].
func (s timedStream) RecvMsg(v any) error {
	return s.t.readInTime(s.Context(), v, s.ServerStream.RecvMsg)
}
