// Package mesh contains the code that grpctransport and tcptransport share: send queues, the handshake, identity and
// certificates, the limits on incoming connections, name resolution, and the detection of dead connections.
//
// Each of the two packages adds a carrier, which only moves bytes. For the dialing side, a carrier implements
// [Carrier]. On the accepting side, it calls [Transport.Authenticate], answers with [Transport.Welcome], and
// continues with [Transport.ServeStream] or [Transport.ServeCall].
package mesh

import (
	"context"
	"net"
	"sync/atomic"
)

// Carrier makes connections to peers. If a peer rejects a connection, the carrier returns the error from
// [DecodeRefusal].
type Carrier interface {
	// OpenStream makes a new connection, sends hello, and returns the peer's answer. Canceling ctx ends the stream,
	// and unblocks all its methods.
	OpenStream(ctx context.Context, to Route, hello Header) (OutStream, Greeting, error)
	// NewCaller returns a connection for calls, without waiting until it is established.
	NewCaller(to Route, hello Header) (Caller, error)
}

// Route is a peer's address, and the function that dials it.
type Route struct {
	Addr string
	Dial func(ctx context.Context) (net.Conn, error)

	// received is the counter of [Route.Counting]. It is nil for streams.
	received *atomic.Int64
}

// OutStream is the dialing end of a stream. One goroutine at a time sends, and one receives.
type OutStream interface {
	// Send sends a frame. It may block. It does not retain f, except for the data of an [Insert].
	Send(f *Outgoing) error
	// Receive waits for the peer's next acknowledgment (a pong), the only kind of frame that travels back.
	Receive(f *Incoming) error
	// CloseSend ends the stream cleanly. Once the peer has read all frames, it closes its side, and Receive returns an
	// error.
	CloseSend() error
	// Close closes the connection.
	Close()
}

// EagerStream is an OutStream that can send without blocking.
type EagerStream interface {
	// TrySend writes without blocking, and reports whether it wrote the whole frame. If not, call Send or CloseSend
	// next. Both finish the partial write first, or return its error.
	TrySend(f *Outgoing) bool
}

// RetiringStream is an OutStream whose server can ask for a new connection while the stream goes on, as with the GOAWAY
// frame of HTTP/2.
type RetiringStream interface {
	// AwaitRetirement returns true when the server has asked for a new connection, and false when ctx ends first. It
	// may also return true for a connection that has broken.
	AwaitRetirement(ctx context.Context) bool
}

// InStream is the accepting end of a stream. One goroutine uses it.
type InStream interface {
	// Receive reads the next frame into f. While a large frame is still arriving, it calls f.ReportProgress after each
	// part. It returns io.EOF only after the peer's CloseSend.
	Receive(f *Incoming) error
	// Send sends an acknowledgment (a pong) back to the peer that opened the stream.
	Send(f *Outgoing) error
}

// Caller is a connection for up to [MaxCalls] concurrent calls.
type Caller interface {
	// Call sends an encoded request, and returns the reply. It stores the reply in the given buffer if it fits. If the
	// connection fails, the error wraps [transport.ErrUnreachable]. A refusal comes with the peer's header, if it has sent one.
	Call(ctx context.Context, request, buffer []byte) ([]byte, Greeting, error)
	// State returns the state of the connection, without blocking.
	State() CallerState
	// Close ends the connection and its calls. It may be called more than once.
	Close()
}

// CallerState is the connection state of a [Caller], which determines whether the next request can be sent.
type CallerState int

// The states of a Caller.
const (
	// Usable means that the next call will be sent, over a new connection if necessary.
	Usable CallerState = iota
	// BackingOff means that calls fail until the next attempt to reconnect.
	BackingOff
	// Ended means that the connection is closed for good, so all further calls fail.
	Ended
)
