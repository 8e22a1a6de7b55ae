//go:build go1.27

package raft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	jraft "github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// NetworkTransport connects members by gRPC on a [StreamLayer]. It serves a single [Raft]. A program may embed it in
// another type, or wrap it in its own [Transport].
//
// It does not speak the wire protocol of hashicorp/raft, so RPC methods such as RequestVote return
// [errors.ErrUnsupported]. [Raft] does not call them, with one exception: if the transport is wrapped, Raft packs its
// own messages into AppendEntries calls, so that they pass through the wrapper.
type NetworkTransport struct {
	unsupportedCalls
	// TimeoutScale has no effect, because snapshots are sent in chunks that each have their own timeout.
	TimeoutScale int

	config   NetworkTransportConfig
	received chan RPC
	closing  chan struct{}
	ids      sync.Map // address to ServerID, for the ServerAddressProvider
	provided sync.Map // ServerID to the ServerAddress that the ServerAddressProvider has returned last
	conns    sync.Map // the set of open *trackedConn

	mu   sync.Mutex
	grpc *grpctransport.Transport // nil before NewRaft
}

// NewNetworkTransportWithConfig returns a transport on config.Stream. config.Timeout bounds dialing, and
// config.MaxPool has no effect. Without config.Logger, the transport uses the logger of its [Raft].
func NewNetworkTransportWithConfig(config *NetworkTransportConfig) *NetworkTransport {
	return &NetworkTransport{
		TimeoutScale: DefaultTimeoutScale, config: *config,
		received: make(chan RPC), closing: make(chan struct{}),
	}
}

// NewNetworkTransportWithLogger is short for [NewNetworkTransportWithConfig].
func NewNetworkTransportWithLogger(
	stream StreamLayer, maxPool int, timeout time.Duration, logger hclog.Logger,
) *NetworkTransport {
	return NewNetworkTransportWithConfig(
		&NetworkTransportConfig{Stream: stream, MaxPool: maxPool, Timeout: timeout, Logger: logger})
}

// NewNetworkTransport is short for [NewNetworkTransportWithConfig].
func NewNetworkTransport(
	stream StreamLayer, maxPool int, timeout time.Duration, logOutput io.Writer,
) *NetworkTransport {
	return NewNetworkTransportWithLogger(stream, maxPool, timeout, networkLogger(logOutput))
}

func networkLogger(w io.Writer) hclog.Logger {
	if w == nil {
		return nil
	}
	return hclog.New(&hclog.LoggerOptions{Name: "raft-net", Output: w})
}

// LocalAddr returns the address of the stream layer.
func (t *NetworkTransport) LocalAddr() ServerAddress {
	return ServerAddress(t.config.Stream.Addr().String())
}

// Consumer returns a channel of synthetic RPCs, with which a type that embeds the transport can observe a follower's
// progress. Whenever the follower has stored entries, the channel yields an [AppendEntriesRequest] with Term, Entries
// and LeaderCommitIndex. It also yields a request without entries every Config.CommitTimeout. Dropping or changing
// these requests has no effect.
func (t *NetworkTransport) Consumer() <-chan RPC { return t.received }

// CloseStreams closes all connections, for instance to use new certificates. Members reconnect.
func (t *NetworkTransport) CloseStreams() {
	for c := range t.conns.Range {
		// Ignore the error, because the connection may already be broken.
		_ = c.(*trackedConn).Close()
	}
}

// IsShutdown reports whether the transport is closed.
func (t *NetworkTransport) IsShutdown() bool {
	select {
	case <-t.closing:
		return true
	default:
		return false
	}
}

// Close closes the stream layer and all connections. It ignores errors and always returns nil, because programs often
// have closed the listener themselves.
func (t *NetworkTransport) Close() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.IsShutdown() {
		return nil
	}
	close(t.closing)
	if t.grpc != nil {
		_ = t.grpc.Close()
	} else {
		_ = t.config.Stream.Close()
	}
	return nil
}

// hasNetwork is implemented by NetworkTransport, and by any type that embeds it.
type hasNetwork interface{ network() *NetworkTransport }

func (t *NetworkTransport) network() *NetworkTransport { return t }

// listen starts gRPC, unless an earlier NewRaft has.
func (t *NetworkTransport) listen(maxBytes int, log *slog.Logger) (namingTransport, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.IsShutdown() {
		return namingTransport{}, ErrTransportShutdown
	}
	if t.grpc != nil {
		return namingTransport{t.grpc, t}, nil
	}
	if t.config.Logger != nil {
		log = slog.New(logHandler{t.config.Logger})
	}
	var err error
	t.grpc, err = grpctransport.Listen(peerAddr(t.LocalAddr()),
		grpctransport.WithListener(trackingListener{t.config.Stream, t}),
		grpctransport.WithDialer(t.dial), grpctransport.WithLogger(log),
		grpctransport.WithPlaintext(), // the program's StreamLayer decides on TLS
		grpctransport.WithMaxMessageBytes(maxBytes),
		grpctransport.WithQueueBytes(max(2*maxBytes, grpctransport.DefaultQueueBytes)))
	return namingTransport{t.grpc, t}, err
}

// namingTransport records which server is expected at each address. The dialer gets only the address, but the
// ServerAddressProvider needs the server's id.
type namingTransport struct {
	*grpctransport.Transport
	network *NetworkTransport
}

func (t namingTransport) note(addr string, id jraft.PeerID) {
	if t.network.config.ServerAddressProvider != nil {
		t.network.ids.Store(addr, ServerID(id))
	}
}

func (t namingTransport) Send(addr string, msgs []jraft.Message) {
	if len(msgs) > 0 {
		t.note(addr, msgs[0].To)
	}
	t.Transport.Send(addr, msgs)
}

func (t namingTransport) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	t.note(addr, r.To)
	return t.Transport.Call(ctx, addr, r)
}

func (t namingTransport) KeepConnected(group jraft.GroupID, peers []jraft.Peer) {
	for _, p := range peers {
		t.note(p.Addr, p.ID)
	}
	t.Transport.KeepConnected(group, peers)
}

// resolve returns the address from the [ServerAddressProvider], and falls back to addr, the address in the
// configuration.
func (t *NetworkTransport) resolve(addr string) ServerAddress {
	if id, ok := t.ids.Load(addr); ok {
		if provided, err := t.config.ServerAddressProvider.ServerAddr(id.(ServerID)); err == nil {
			t.provided.Store(id, provided)
			return provided
		}
		t.provided.Delete(id)
	}
	return serverAddress(addr)
}

// dial connects through the stream layer. That can't be interrupted, so dial uses a goroutine to return as soon as
// ctx ends.
func (t *NetworkTransport) dial(ctx context.Context, addr string) (net.Conn, error) {
	conns, errs := make(chan net.Conn), make(chan error, 1)
	go func() {
		c, err := t.config.Stream.Dial(t.resolve(addr), cmp.Or(t.config.Timeout, transport.MaxCallTime))
		if err != nil {
			errs <- err
			return
		}
		select {
		case conns <- c:
		case <-ctx.Done():
			_ = c.Close() // the caller has given up, so the connection is unused
		}
	}()
	select {
	case c := <-conns:
		return t.track(c), nil
	case err := <-errs:
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// trackedConn is a connection that is registered with its transport while it is open, so that CloseStreams can close
// it.
type trackedConn struct {
	net.Conn
	all *sync.Map
}

func (t *NetworkTransport) track(c net.Conn) net.Conn {
	tracked := &trackedConn{c, &t.conns}
	t.conns.Store(tracked, nil)
	return tracked
}

func (c *trackedConn) Close() error {
	c.all.Delete(c)
	return c.Conn.Close()
}

// acceptPause is the time between a failed Accept and the next.
const acceptPause = 50 * time.Millisecond

type trackingListener struct {
	net.Listener
	transport *NetworkTransport
}

// Accept retries after errors, because a stream layer may return the error of a single client's TLS handshake.
func (l trackingListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err == nil {
			return l.transport.track(c), nil
		}
		if errors.Is(err, net.ErrClosed) {
			return nil, err
		}
		select {
		case <-l.transport.closing:
			return nil, err
		case <-time.After(acceptPause):
		}
	}
}

// unsupportedCalls supplies the remaining methods of [Transport] for a type that does not speak the protocol of
// hashicorp/raft.
type unsupportedCalls struct{}

var errTheirProtocol = fmt.Errorf("raft: %w: this transport does not speak the protocol of "+
	"hashicorp/raft", errors.ErrUnsupported)

func (unsupportedCalls) DecodePeer(b []byte) ServerAddress { return ServerAddress(b) }

func (unsupportedCalls) AppendEntriesPipeline(ServerID, ServerAddress) (AppendPipeline, error) {
	return nil, errTheirProtocol
}

func (unsupportedCalls) RequestVote(
	ServerID, ServerAddress, *RequestVoteRequest, *RequestVoteResponse,
) error {
	return errTheirProtocol
}

func (unsupportedCalls) RequestPreVote(
	ServerID, ServerAddress, *RequestPreVoteRequest, *RequestPreVoteResponse,
) error {
	return errTheirProtocol
}

func (unsupportedCalls) TimeoutNow(
	ServerID, ServerAddress, *TimeoutNowRequest, *TimeoutNowResponse,
) error {
	return errTheirProtocol
}

func (unsupportedCalls) InstallSnapshot(
	ServerID, ServerAddress, *InstallSnapshotRequest, *InstallSnapshotResponse, io.Reader,
) error {
	return errTheirProtocol
}
