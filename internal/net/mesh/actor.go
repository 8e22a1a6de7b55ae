package mesh

import (
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Actor is the handler of a member that can act on messages in the goroutine that has read them.
// That saves waking another. Other transports can't offer it: they may hold a lock that Send needs.
type Actor interface {
	transport.Handler
	transport.Server
	transport.BreakWatcher
	transport.ResetWatcher
	transport.ProgressWatcher
	// ReceiveAndAct is like Receive, but may call the transport and the member's logger.
	ReceiveAndAct(msgs []raft.Message)
}

// acting lets an actor use the stream's goroutine, unless other groups would wait for that.
type acting struct {
	Actor
	t *Transport
}

// Receive implements transport.Handler.
func (a acting) Receive(msgs []raft.Message) {
	if a.t.severalGroups.Load() {
		a.Actor.Receive(msgs)
	} else {
		a.ReceiveAndAct(msgs)
	}
}

// adopt returns what to register for a handler.
func (t *Transport) adopt(group raft.GroupID, h transport.Handler) transport.Handler {
	if !t.firstGroup.CompareAndSwap(nil, &group) && *t.firstGroup.Load() != group {
		t.severalGroups.Store(true)
	}
	if a, ok := h.(Actor); ok {
		return acting{a, t}
	}
	return h
}
