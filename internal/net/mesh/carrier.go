// Package mesh is what grpctransport and tcptransport share: queues and lanes, the handshake,
// identity and certificates, the limits of incoming connections, name resolution, and liveness.
//
// Each of the two adds a carrier, which only moves bytes. For the dialing side it implements
// [Carrier]. On the accepting side it calls [Transport.Authenticate], answers with
// [Transport.Welcome], and goes on with [Transport.ServeStream] or [Transport.ServeCall].
package mesh

import (
	"context"
	"net"
)

// Carrier makes connections to peers. It returns a peer's refusal as [DecodeRefusal] does.
type Carrier interface {
	// OpenStream makes a new connection, sends hello, and returns the peer's answer. When ctx ends, so
	// does the stream, with all that waits for it.
	OpenStream(ctx context.Context, to Route, hello Header) (OutStream, Greeting, error)
	// NewCaller returns a connection for calls, without waiting until it is made.
	NewCaller(to Route, hello Header) (Caller, error)
}

// Route is the way to a peer.
type Route struct {
	Addr string
	Dial func(ctx context.Context) (net.Conn, error)
}

// OutStream is the dialing end of a stream. One goroutine at a time sends, and one receives.
type OutStream interface {
	// Send may block, and does not keep the frame.
	Send(f *Outgoing) error
	// Receive waits for a pong.
	Receive(f *Incoming) error
	// CloseSend ends the stream in an orderly way. Receive fails once the peer has got everything.
	CloseSend() error
	// Close closes the connection.
	Close()
}

// EagerStream is an OutStream that can send without blocking.
type EagerStream interface {
	// TrySend writes as much of the frame as it can at once, and reports whether that was all. If not,
	// the next call is Send or CloseSend, which writes the rest first, or returns the error.
	TrySend(f *Outgoing) bool
}

// InStream is the accepting end of a stream. One goroutine uses it.
type InStream interface {
	// Receive waits for a frame, or for more of a large one, which is then partial. It returns io.EOF
	// only after the peer's CloseSend.
	Receive(f *Incoming) (partial bool, err error)
	// Send sends a pong.
	Send(f *Outgoing) error
}

// Caller is a connection for up to [MaxCalls] concurrent calls.
type Caller interface {
	// Call sends an encoded request, and returns the reply, in buffer if it fits. If the connection
	// fails, the error wraps [transport.ErrUnreachable].
	Call(ctx context.Context, request, buffer []byte) ([]byte, Greeting, error)
	// State must not block.
	State() CallerState
	// Close ends the connection and its calls. It may be called more than once.
	Close()
}

// CallerState says what becomes of the next call.
type CallerState int

// The states of a Caller.
const (
	Usable     CallerState = iota // it is sent, if need be over a new connection
	BackingOff                    // it fails, until the carrier tries to connect again
	Ended                         // it fails, and so do all after it
)
