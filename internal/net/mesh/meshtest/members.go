// Package meshtest provides handlers, messages and certificates for the tests of the transports.
package meshtest

import (
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Inbox is a handler that keeps what it receives.
type Inbox struct {
	mu   sync.Mutex
	msgs []raft.Message
}

// Receive implements [transport.Handler].
func (in *Inbox) Receive(msgs []raft.Message) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.msgs = append(in.msgs, msgs...)
}

// Messages returns what has been received so far.
func (in *Inbox) Messages() []raft.Message {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.msgs)
}

// ServerFunc is a handler that serves requests and ignores messages.
type ServerFunc func(ctx context.Context, r *transport.Request) ([]byte, error)

// Receive implements [transport.Handler].
func (ServerFunc) Receive([]raft.Message) {}

// Serve implements [transport.Server].
func (f ServerFunc) Serve(ctx context.Context, r *transport.Request) ([]byte, func(), error) {
	reply, err := f(ctx, r)
	return reply, nil, err
}

// MessageTo returns a message from member A to member B of a group.
func MessageTo(g raft.GroupID, body raft.Body) raft.Message {
	return raft.Message{Cluster: "c", Group: g, From: "A", To: "B", Term: 7, Body: body}
}

// RequestTo returns a request from member A to member B of a group.
func RequestTo(g raft.GroupID) *transport.Request {
	return &transport.Request{Cluster: "c", Group: g, From: "A", To: "B"}
}

// Member registers a member and returns its inbox.
func Member(t testing.TB, tr transport.Transport, cluster string, id raft.PeerID) *Inbox {
	t.Helper()
	in := &Inbox{}
	require.NoError(t, tr.Register(transport.Member{Cluster: cluster, Group: "g", ID: id}, in))
	return in
}

// Heartbeat returns a heartbeat from member A to member B.
func Heartbeat(round uint64) []raft.Message {
	return []raft.Message{MessageTo("g", &message.Heartbeat{Round: round})}
}

// Bulk returns an AppendEntries message with one entry of the given size.
func Bulk(bytes int) []raft.Message {
	e, _ := raft.MakeEntry(nil, 7, 1, raft.EntryCommand, make([]byte, bytes))
	return []raft.Message{MessageTo("g", &message.AppendEntries{Entries: []raft.Entry{e}})}
}

// Command returns a message that forwards one command.
func Command(data []byte) []raft.Message {
	return []raft.Message{MessageTo("g", &message.Propose{Sender: 1, Seq: 1, Commands: []message.Command{{Data: data}}})}
}

// Noise returns bytes that don't compress. They are the same in every call.
func Noise(bytes int) []byte {
	b := make([]byte, bytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// Patience is the timeout of every wait. It can be generous, because only a failing test waits that long.
const Patience = time.Minute

// Until waits until f returns true. Inside a synctest bubble, it then waits until all goroutines are blocked, so that
// side effects such as counters and logs are complete. Outside a bubble that is impossible, so f must check every
// condition that the test asserts.
func Until(t testing.TB, f func() bool, what string) {
	t.Helper()
	require.Eventually(t, f, Patience, time.Millisecond, what)
	if bubble.Inside() {
		synctest.Wait()
	}
}

var arrivals atomic.Uint64

// Arrives sends heartbeats until one of them arrives. It ignores heartbeats from earlier calls, which may still be in
// flight.
func Arrives(t testing.TB, from transport.Transport, to string, in *Inbox) {
	t.Helper()
	// Tag these heartbeats with a unique number, higher than any that tests put into their own heartbeats.
	round := 1<<32 + arrivals.Add(1)
	Until(t, func() bool {
		from.Send(to, Heartbeat(round))
		return slices.ContainsFunc(in.Messages(), func(m raft.Message) bool {
			h, ok := m.Body.(*message.Heartbeat)
			return ok && h.Round == round
		})
	}, "a heartbeat arrives")
}

// Serving registers member "B" of group "s" with the transport, and answers its requests with the given function.
func Serving(t testing.TB, tr transport.Transport, serve ServerFunc) {
	t.Helper()
	require.NoError(t, tr.Register(transport.Member{Cluster: "c", Group: "s", ID: "B"}, serve))
}

// ChunkOf returns a request handler that always replies with the given number of zero bytes.
func ChunkOf(bytes int) ServerFunc {
	chunk := make([]byte, bytes)
	return func(context.Context, *transport.Request) ([]byte, error) { return chunk, nil }
}

// Fetch sends a request to member "B" of group "s" at addr, and returns the reply. Use [Serving] to register that
// member.
func Fetch(tr transport.Transport, addr string) ([]byte, error) {
	return tr.Call(context.Background(), addr, RequestTo("s"))
}

// Says opens a raw TCP connection to addr, writes b, and discards all input until the other side closes the connection.
func Says(t *testing.T, addr string, b []byte) {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	require.NoError(t, err)
	defer conn.Close()
	// The write may fail if the other side has already closed the connection.
	_, _ = conn.Write(b)
	_, _ = io.Copy(io.Discard, conn)
}

// Prefixed returns the encoded message b with the length prefix that it has in a frame.
func Prefixed(b []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(nil, uint32(len(b))), b...)
}

// Breaks is a handler that is notified of broken streams.
type Breaks struct {
	Inbox
	From chan raft.PeerID
}

// StreamBroken implements [transport.BreakWatcher].
func (h *Breaks) StreamBroken(from raft.PeerID) { h.From <- from }
