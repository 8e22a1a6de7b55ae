package mesh

import (
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Actor is the handler of a member that can process messages in the goroutine that read them, which saves waking
// another goroutine. The interface is internal because other transports may deliver messages while holding a lock
// that Send needs.
type Actor interface {
	transport.Handler
	transport.Server
	transport.BreakWatcher
	transport.ResetWatcher
	transport.ProgressWatcher
	// ReceiveAndAct delivers messages, and may process them before it returns. Unlike Receive, it may therefore call
	// back into the transport, and call the member's logger.
	ReceiveAndAct(msgs []raft.Message)
}

// inlineHandler processes messages in the goroutine that read them from the network. If several groups share the
// transport, it queues the messages instead, so that no group delays another.
type inlineHandler struct {
	Actor
	t *Transport
}

// Receive implements transport.Handler.
func (a inlineHandler) Receive(msgs []raft.Message) {
	if a.t.severalGroups.Load() {
		a.Actor.Receive(msgs)
	} else {
		a.ReceiveAndAct(msgs)
	}
}

// wrapHandler records that group uses the transport, and returns the handler to register in place of h.
func (t *Transport) wrapHandler(group raft.GroupID, h transport.Handler) transport.Handler {
	if !t.firstGroup.CompareAndSwap(nil, &group) && *t.firstGroup.Load() != group {
		t.severalGroups.Store(true)
	}
	if a, ok := h.(Actor); ok {
		return inlineHandler{a, t}
	}
	return h
}
