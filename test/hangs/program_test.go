package hangs

import (
	"context"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

// This file has the parts that a program supplies. Each of their methods passes a gate.

// lines records the messages with which a handler was called.
type lines struct {
	mu       sync.Mutex
	messages []string
}

func (l *lines) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.messages)
}

// logging is the name of a handler's method Handle.
const logging = "Handler.Handle"

type handler struct {
	*gate
	lines *lines
}

func (h handler) WithAttrs([]slog.Attr) slog.Handler { h.pass("Handler.WithAttrs"); return h }
func (h handler) WithGroup(string) slog.Handler      { return h }

func (h handler) Enabled(_ context.Context, l slog.Level) bool {
	h.pass("Handler.Enabled")
	return l >= slog.LevelInfo
}

func (h handler) Handle(_ context.Context, r slog.Record) error {
	h.lines.mu.Lock()
	h.lines.messages = append(h.lines.messages, r.Message)
	h.lines.mu.Unlock()
	h.pass(logging)
	return nil
}

type machine struct{ *gate }

func (m *machine) Apply(raft.Entry) any               { m.pass("StateMachine.Apply"); return nil }
func (m *machine) Snapshot() (fsm.Saver, error)       { m.pass("StateMachine.Snapshot"); return m, nil }
func (m *machine) Digest() (fsm.Saver, error)         { m.pass("Digester.Digest"); return m, nil }
func (m *machine) Release()                           { m.pass("Saver.Release") }
func (m *machine) OnLeaderStart(raft.Term)            { m.pass("OnLeaderStart") }
func (m *machine) OnLeaderStop(error)                 { m.pass("OnLeaderStop") }
func (m *machine) OnConfiguration(raft.Configuration) { m.pass("OnConfiguration") }

func (m *machine) Save(_ context.Context, w fsm.SnapshotWriter) error {
	m.pass("Saver.Save")
	_, err := io.WriteString(w, "state")
	return err
}

func (m *machine) Restore(r fsm.SnapshotReader) error {
	m.pass("StateMachine.Restore")
	_, err := io.Copy(io.Discard, r)
	return err
}

type logStore struct {
	*logmanager.Segments
	gate *gate
}

func (s logStore) Room() int64  { s.gate.pass("Store.Room"); return s.Segments.Room() }
func (s logStore) Check() error { s.gate.pass("Store.Check"); return s.Segments.Check() }

func (s logStore) Write(batch []logmanager.Write) error {
	s.gate.pass("Store.Write")
	return s.Segments.Write(batch)
}

func (s logStore) Read(g raft.GroupID, lo, hi raft.Index, maxBytes int, dst []raft.Entry) ([]raft.Entry, error) {
	s.gate.pass("Store.Read")
	return s.Segments.Read(g, lo, hi, maxBytes, dst)
}

type snapshotStore struct {
	snapshot.Store
	gate *gate
}

func (s snapshotStore) Create(meta raft.SnapshotMeta) (snapshot.Writer, error) {
	s.gate.pass("Snapshots.Create")
	return s.Store.Create(meta)
}

func (s snapshotStore) Newest() (raft.SnapshotMeta, bool) {
	s.gate.pass("Snapshots.Newest")
	return s.Store.Newest()
}

func (s snapshotStore) Collect(now time.Duration) error {
	s.gate.pass("Snapshots.Collect")
	return s.Store.Collect(now)
}

func (s snapshotStore) Install(meta raft.SnapshotMeta) (snapshot.Installation, error) {
	s.gate.pass("Snapshots.Install")
	return s.Store.Install(meta)
}

func (s snapshotStore) Serve(now time.Duration, request, into []byte) ([]byte, error) {
	s.gate.pass("Snapshots.Serve")
	return s.Store.Serve(now, request, into)
}

type ownTransport struct {
	*tcptransport.Transport
	gate *gate
}

func (t ownTransport) Send(addr string, msgs []raft.Message) {
	t.gate.pass("Transport.Send")
	t.Transport.Send(addr, msgs)
}

func (t ownTransport) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	t.gate.pass("Transport.Call")
	return t.Transport.Call(ctx, addr, r)
}

func (t ownTransport) KeepConnected(g raft.GroupID, peers []raft.Peer) {
	t.gate.pass("Connector.KeepConnected")
	t.Transport.KeepConnected(g, peers)
}

func (t ownTransport) PeerError(addr string) error {
	t.gate.pass("Diagnoser.PeerError")
	return t.Transport.PeerError(addr)
}

func (g *gate) interceptServer(server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	g.pass("gRPC server interceptor")
	return next(server, s)
}

func (g *gate) interceptClient(
	ctx context.Context, d *grpc.StreamDesc, c *grpc.ClientConn, method string, next grpc.Streamer, o ...grpc.CallOption,
) (grpc.ClientStream, error) {
	g.pass("gRPC client interceptor")
	return next(ctx, d, c, method, o...)
}

type listener struct {
	net.Listener
	gate *gate
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.gate.pass("Listener.Accept")
	return conn{c, l.gate}, nil
}

// bulkBytes is more than a heartbeat needs.
const bulkBytes = 2 << 10

type conn struct {
	net.Conn
	gate *gate
}

func (c conn) Close() error { c.gate.pass("Conn.Close"); return c.Conn.Close() }

func (c conn) Write(p []byte) (int, error) {
	c.gate.pass("Conn.Write")
	if len(p) > bulkBytes {
		c.gate.pass("Conn.Write of entries")
	}
	return c.Conn.Write(p)
}
