package replica

import (
	"context"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// handler returns the transport handler for this member. A member of a shared Host gets its stream events from package
// liveness instead of from the transport.
func (r *Replica) handler() transport.Handler {
	if r.links == nil {
		return handler{r}
	}
	return hostedHandler{r}
}

// hostedHandler is a [handler] without the optional methods for stream events. It is a single pointer, so that a
// message reaches the replica without an extra cache miss.
type hostedHandler handler

// Receive implements transport.Handler.
func (h hostedHandler) Receive(msgs []raft.Message) { handler(h).Receive(msgs) }

// Serve implements transport.Server.
func (h hostedHandler) Serve(ctx context.Context, r *transport.Request) ([]byte, func(), error) {
	return handler(h).Serve(ctx, r)
}

// handler implements the interfaces that the transport calls. It is a separate type so that Replica does not export
// these methods.
type handler struct{ replica *Replica }

// Receive implements transport.Handler.
func (h handler) Receive(msgs []raft.Message) {
	if dropped := h.replica.inbox.receive(h.replica.dropDeleted(msgs)); dropped > 0 {
		h.replica.dropped.Add(uint64(dropped))
	}
}

// ReceiveAndAct is like Receive, but may run the member's turn in the calling goroutine. See mesh.Actor.
func (h handler) ReceiveAndAct(msgs []raft.Message) {
	h.replica.inbox.serve(func() { h.Receive(msgs) })
}

// Serve implements transport.Server.
func (h handler) Serve(ctx context.Context, r *transport.Request) ([]byte, func(), error) {
	if r.Kind == transport.AdminRequest {
		reply, err := h.replica.serveAdmin(ctx, r.From, r.Body)
		return reply, nil, err
	}
	if err := h.replica.opts.Owner.Authorize(r.From, ActionReadSnapshot); err != nil {
		return nil, nil, err
	}
	// Check on every request, because the state may be found to have diverged after the peer began its install.
	if err := h.replica.Sound(); err != nil {
		return nil, nil, err
	}
	reply, err := h.replica.snapshotter.Serve(ctx, r.Body)
	return reply, func() { h.replica.snapshotter.Release(reply) }, err
}

// StreamBroken implements transport.BreakWatcher.
func (h handler) StreamBroken(from raft.PeerID) {
	h.replica.inbox.addStreamEvent(member.StreamBroken, from)
}

// StreamReset implements transport.ResetWatcher.
func (h handler) StreamReset(from raft.PeerID) {
	h.replica.inbox.addStreamEvent(member.StreamReset, from)
}

// Delivering implements transport.ProgressWatcher.
func (h handler) Delivering(to raft.PeerID) {
	h.replica.inbox.addStreamEvent(member.Delivering, to)
}
