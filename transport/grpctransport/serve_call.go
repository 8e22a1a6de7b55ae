package grpctransport

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// serveCall is the receiving side of [Transport.Call]. On the wire the call is unary. Here it is a
// stream, because gRPC reports of a stream when its reply has been sent.
func (t *Transport) serveCall(stream grpc.ServerStream) error {
	if err := t.checkServer(stream); err != nil {
		return err
	}
	ctx := stream.Context()
	r, err := t.authenticate(ctx)
	if err != nil {
		return err
	}
	in := new(request)
	if err := t.readInTime(ctx, in, stream.RecvMsg); err != nil {
		return err
	}
	r.conn.consumed(len(in.wire))
	if err := t.serveRequest(stream, &r, in.wire); err != nil {
		return refuse(ctx, err)
	}
	return nil
}

func (t *Transport) serveRequest(stream grpc.ServerStream, r *remote, wire []byte) error {
	req, err := transport.DecodeRequest(wire)
	if err != nil {
		return err
	}
	if !r.allows(req.From) {
		return fmt.Errorf("%w: it does not name %s", errIdentity, req.From)
	}
	if !t.enter() {
		return fmt.Errorf("%w: the peer is shutting down", transport.ErrNoMember)
	}
	defer t.wg.Done()
	// A peer that died without closing its connection does not cancel the call.
	ctx, cancel := context.WithTimeout(stream.Context(), t.o.times.call)
	defer cancel()
	defer context.AfterFunc(t.serving, cancel)()
	return t.registry.Serve(ctx, &req, func(reply []byte, release func()) error {
		if len(reply) > t.o.maxMessageBytes {
			release()
			return fmt.Errorf("%w: reply of %d bytes, at most %d are allowed", raft.ErrTooLarge,
				len(reply), t.o.maxMessageBytes)
		}
		if err := stream.SetHeader(setExpiry(newHello(r.cluster, ""), &r.identity)); err != nil {
			release()
			return err
		}
		out := &replyOut{reply: reply, release: release, sent: make(chan struct{})}
		if err := stream.SendMsg(out); err != nil || out.isCopied() {
			return err
		}
		select {
		case <-out.sent:
			return nil
		case <-ctx.Done():
		}
		if stream.Context().Err() == nil && t.ctx.Err() == nil {
			r.conn.abort() // else gRPC would keep the reply for as long as the connection lasts
		}
		return status.Error(codes.DeadlineExceeded, "the reply was not read in time")
	})
}
