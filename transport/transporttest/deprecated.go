package transporttest

import (
	"context"
	"testing"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Bodies returns one body of each kind, for messages of term 7.
//
// Deprecated: Use [Run], which sends them all.
func Bodies() []raft.Body { return bodies() }

// Message returns a message in term 7 from member A to member B of group g in cluster "c".
//
// Deprecated: Use [Run], or fill in a [raft.Message].
func Message(g raft.GroupID, body raft.Body) raft.Message { return messageTo(g, body) }

// FetchCall returns a call from member A to member B of group g in cluster "c".
//
// Deprecated: Use [Run], or fill in a [transport.Request].
func FetchCall(g raft.GroupID) transport.Call {
	return transport.Call{Cluster: "c", Group: g, From: "A", To: "B"}
}

// Inbox is a handler that keeps what it receives.
//
// Deprecated: Use [Run], or a [transport.Handler] of your own.
type Inbox struct{ in inbox }

// Receive implements [transport.Handler].
func (in *Inbox) Receive(msgs []raft.Message) { in.in.Receive(msgs) }

// Messages returns what has arrived so far.
func (in *Inbox) Messages() []raft.Message { return in.in.messages() }

// ServerFunc is a handler that serves requests, and drops messages.
//
// Deprecated: Use [Run], or a [transport.Server] of your own.
type ServerFunc func(ctx context.Context, from raft.PeerID, request []byte) ([]byte, error)

// Receive implements [transport.Handler].
func (ServerFunc) Receive([]raft.Message) {}

// Serve calls f.
func (f ServerFunc) Serve(ctx context.Context, from raft.PeerID, request []byte) ([]byte, error) {
	return f(ctx, from, request)
}

// Until calls f until it returns true, and fails the test if that takes too long.
//
// Deprecated: Use the polling function of your test library.
func Until(t *testing.T, what string, f func() bool) {
	t.Helper()
	until(t, what, f)
}
