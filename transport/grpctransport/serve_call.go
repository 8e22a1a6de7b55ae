package grpctransport

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/net/mesh"
)

// serveCall is the receiving side of [Transport.Call]. The call is unary on the wire, but is handled as a stream,
// because only then can the handler wait until gRPC has sent the reply.
func (t *Transport) serveCall(stream grpc.ServerStream) error {
	ctx := stream.Context()
	r, err := t.authenticate(stream)
	if err != nil {
		return err
	}
	in := new(request)
	if err := t.readInTime(ctx, in, stream.RecvMsg); err != nil {
		return err
	}
	t.connOf(ctx).Consumed(len(in.wire))
	send := func(ctx context.Context, reply []byte, release func()) error {
		return t.sendReply(ctx, stream, r, &replyOut{reply, release, make(chan struct{})})
	}
	if err := t.mesh.ServeCall(ctx, r, in.wire, send); err != nil {
		// The header tells the caller which process has refused. An error only means that a header was sent already.
		_ = stream.SetHeader(metadata.MD(t.mesh.Welcome(r)))
		return refuse(ctx, err)
	}
	return nil
}

// sendReply returns when the reply has been written to the connection.
func (t *Transport) sendReply(ctx context.Context, stream grpc.ServerStream, r *mesh.Remote,
	out *replyOut) error {
	if err := stream.SetHeader(metadata.MD(t.mesh.Welcome(r))); err != nil {
		out.release()
		return err
	}
	if err := stream.SendMsg(out); err != nil || out.isCopied() {
		return err
	}
	select {
	case <-out.sent:
		return nil
	case <-ctx.Done():
	}
	if stream.Context().Err() == nil && t.mesh.Context().Err() == nil {
		// The peer is not reading the reply. Close the connection, which is the only way to make gRPC free the reply.
		t.connOf(ctx).Abort()
	}
	return status.Error(codes.DeadlineExceeded, "the reply was not read in time")
}
