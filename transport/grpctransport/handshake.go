package grpctransport

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/net/mesh"
)

// keyRefused is the trailer key for the reason why a peer rejected a stream or call. Its presence distinguishes a
// rejection from an error of gRPC itself.
const keyRefused = "jraft-refused"

var refusalCodes = map[string]codes.Code{
	"":         codes.InvalidArgument,
	"cluster":  codes.FailedPrecondition,
	"identity": codes.PermissionDenied,
	"version":  codes.OutOfRange,
	"busy":     codes.ResourceExhausted,
	"size":     codes.InvalidArgument,
	"member":   codes.NotFound,
	"server":   codes.Unimplemented,
	"failed":   codes.Unknown,
}

// refuse converts cause to a gRPC status, and sets the trailer from which the peer can reconstruct the error.
func refuse(ctx context.Context, cause error) error {
	reason, text := mesh.EncodeRefusal(cause)
	switch {
	case errors.Is(cause, mesh.ErrNoCluster), errors.Is(cause, mesh.ErrShutdown):
		return status.Error(codes.Unavailable, text)
	case errors.Is(cause, mesh.ErrNoPing):
		return status.Error(codes.DeadlineExceeded, text)
	}
	if err := grpc.SetTrailer(ctx, metadata.Pairs(keyRefused, reason)); err != nil {
		return err
	}
	return status.Error(cmp.Or(refusalCodes[reason], codes.Unknown), text)
}

// decodeRefusal returns the error that the peer has encoded, or err if there is none.
func decodeRefusal(err error, trailer metadata.MD) error {
	if reason := trailer[keyRefused]; len(reason) == 1 {
		return cmp.Or(mesh.DecodeRefusal(reason[0], status.Convert(err).Message()), err)
	}
	return err
}

// greeting returns the header and the TLS state that the peer of a stream or call presented.
func greeting(ctx context.Context, md metadata.MD) mesh.Greeting {
	g := mesh.Greeting{Header: mesh.Header(md)}
	if p, ok := grpcpeer.FromContext(ctx); ok {
		if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
			g.TLS = &info.State
		}
	}
	return g
}

// authenticate checks the peer of a stream or call. Any error is a gRPC status to return to the peer.
func (t *Transport) authenticate(stream grpc.ServerStream) (*mesh.Remote, error) {
	if err := t.checkServer(stream); err != nil {
		return nil, err
	}
	ctx := stream.Context()
	md, _ := metadata.FromIncomingContext(ctx)
	r, err := t.mesh.Authenticate(greeting(ctx, md), t.connOf(ctx))
	if err != nil {
		return nil, refuse(ctx, err)
	}
	return r, nil
}
