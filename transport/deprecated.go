package transport

import (
	"context"

	"github.com/jraft-go/jraft/raft"
)

// Limits of [Transport].Call, under their earlier names.
const (
	// Deprecated: Use [MaxConcurrentRequests].
	MaxServes = MaxConcurrentRequests
	// Deprecated: Use [MaxCallTime].
	MaxFetchTime = MaxCallTime
	// Deprecated: Use [MaxEncodedRequestBytes].
	MaxRequestFrameBytes = MaxEncodedRequestBytes
)

// Call identifies the sender and the receiver of a request, and provides a buffer for the reply.
//
// Deprecated: Use [Request].
type Call struct {
	Cluster string
	Group   raft.GroupID
	From    raft.PeerID
	To      raft.PeerID
	// Into is an optional buffer for the reply, like Request.ReplyBuffer.
	Into []byte
}

// Sizer reports the size of the largest message that a transport carries.
//
// Deprecated: Every [Transport] has this method.
type Sizer interface{ MaxMessageBytes() int }

// Releaser is an optional interface of a [Handler] whose Serve method has the earlier form,
// Serve(ctx, from, request) (reply, error). Release says that a reply is no longer used.
//
// Deprecated: Implement [Server], and return a release function.
type Releaser interface{ Release(reply []byte) }

// Broken calls every handler that is a [BreakWatcher].
//
// Deprecated: Use [Registry.StreamBroken].
func (r *Registry) Broken(from raft.PeerID) { r.StreamBroken(from) }

// fetchServer is the [Server] interface of earlier releases. It is still supported, because a handler with the old
// method signature would otherwise compile, but silently get no requests.
type fetchServer interface {
	Serve(ctx context.Context, from raft.PeerID, request []byte) ([]byte, error)
}

// serverOf returns h as a Server, if h implements either Server or fetchServer.
func serverOf(h Handler) (Server, bool) {
	if old, ok := h.(fetchServer); ok {
		return adaptedServer{old}, true
	}
	server, ok := h.(Server)
	return server, ok
}

type adaptedServer struct{ old fetchServer }

func (a adaptedServer) Serve(ctx context.Context, r *Request) ([]byte, func(), error) {
	reply, err := a.old.Serve(ctx, r.From, r.Body)
	if releaser, ok := a.old.(Releaser); ok && err == nil {
		return reply, func() { releaser.Release(reply) }, nil
	}
	return reply, nil, err
}
