package sofajraft

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
)

// rawCodec passes encoded messages through.
type rawCodec struct{}

func (rawCodec) Marshal(v any) ([]byte, error) { return *v.(*[]byte), nil }

func (rawCodec) Unmarshal(b []byte, v any) error {
	*v.(*[]byte) = append([]byte(nil), b...) // gRPC reuses b
	return nil
}

func (rawCodec) Name() string { return "proto" }

// links are the connections to other members, one for each address.
type links struct {
	t      *Transport
	life   context.Context
	cancel context.CancelFunc
	mu     sync.Mutex
	all    map[string]*link
}

func (l *links) start(t *Transport) {
	l.t, l.all = t, map[string]*link{}
	l.life, l.cancel = context.WithCancel(context.Background())
}

func (l *links) close() {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, k := range l.all {
		k.reset(nil)
	}
}

// to returns the link (the connection and its send queue) for the peer at addr, and creates it on first use.
func (l *links) to(addr string) *link {
	l.mu.Lock()
	defer l.mu.Unlock()
	k := l.all[addr]
	if k == nil {
		k = &link{addr: addr, electionTimeout: l.t.o.ElectionTimeout,
			queue: make(chan *exchange, queuedCalls), life: l.life, logger: l.t.o.Logger}
		l.all[addr] = k
		l.t.wg.Go(k.run)
	}
	return k
}

// queuedCalls is the capacity of each peer's queue for RPCs that must be sent in order. While the queue is full,
// further RPCs of that kind fail.
const queuedCalls = 256

// link is the connection to one member. sofa-jraft handles the requests on one connection in the order in which they
// arrive.
type link struct {
	addr            string
	electionTimeout time.Duration
	queue           chan *exchange
	life            context.Context
	logger          *slog.Logger

	mu         sync.Mutex
	conn       *grpc.ClientConn
	answeredAt time.Time // when the last answer to any call came
	warnedAt   time.Time // when a failed call was last logged
}

// exchange is the state of one outgoing call.
type exchange struct {
	ctx      context.Context
	method   *wire.Method
	request  []byte
	returned func(wire.Message) // receives the response, or nil if the call failed
	done     func()

	ordered bool
	conn    *grpc.ClientConn
	stream  grpc.ClientStream
}

// enqueue queues x, to be sent after all calls that were queued earlier.
func (l *link) enqueue(x *exchange) {
	x.ordered = true
	select {
	case l.queue <- x:
	default:
		go l.finish(x, status.Error(codes.ResourceExhausted, "too many calls are queued"))
	}
}

// run sends the queued calls in order. It waits for each response in a separate goroutine.
func (l *link) run() {
	for {
		select {
		case x := <-l.queue:
			err := l.begin(x)
			go l.finish(x, err)
		case <-l.life.Done():
			return
		}
	}
}

// connection returns the current connection, and creates one if necessary.
func (l *link) connection() (*grpc.ClientConn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil {
		return l.conn, nil
	}
	conn, err := grpc.NewClient("passthrough:///"+l.addr,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(), // HTTPS_PROXY is meant for external traffic, not for traffic between members
		grpc.WithDefaultCallOptions(grpc.ForceCodec(rawCodec{})),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{
			Time: 10 * time.Second, Timeout: 3 * time.Second,
		}),
		grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: 2 * time.Second,
			Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2,
				MaxDelay: 500 * time.Millisecond}}))
	l.conn = conn
	return conn, err
}

// reset closes conn if it is still the current connection. If conn is nil, it closes the current connection in any
// case.
func (l *link) reset(conn *grpc.ClientConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conn != nil && (conn == nil || l.conn == conn) {
		// Closing the connection makes all RPCs that are in flight on it fail.
		_ = l.conn.Close()
		l.conn = nil
	}
}

// begin sends the request of x. Any request that is sent after begin returns arrives after this one.
func (l *link) begin(x *exchange) (err error) {
	if x.conn, err = l.connection(); err != nil {
		return err
	}
	if x.stream, err = x.conn.NewStream(x.ctx, &grpc.StreamDesc{}, x.method.Path); err != nil {
		return err
	}
	return x.stream.SendMsg(&x.request)
}

// finish waits for the response to the RPC x, and passes it to the callback x.returned. It passes nil if the RPC has
// failed.
func (l *link) finish(x *exchange, err error) {
	defer x.done()
	r, err := l.receive(x, err)
	if err != nil {
		if x.ordered && status.Code(err) == codes.DeadlineExceeded && l.answeredRecently() {
			// This AppendEntries has timed out although the peer answers other RPCs. sofa-jraft behaves like that after
			// it has failed to handle an entry, and only a new connection helps.
			//
			// Don't reconnect after other errors: sofa-jraft 1.4.0 stops receiving for 15 s if a connection closes
			// while it is handling entries.
			l.reset(x.conn)
		}
		l.warn(x, err)
		x.returned(nil)
		return
	}
	x.returned(r)
}

// warn logs why a call has failed, since the member only learns that no answer came. warn logs once for each outage,
// and at most once a minute if some calls fail while others succeed.
func (l *link) warn(x *exchange, err error) {
	if status.Code(err) == codes.Canceled || l.life.Err() != nil {
		return
	}
	l.mu.Lock()
	due := !l.answeredAt.Before(l.warnedAt) && time.Since(l.warnedAt) >= time.Minute
	if due {
		l.warnedAt = time.Now()
	}
	l.mu.Unlock()
	if due {
		l.logger.Warn("sofajraft: a call to a peer failed, retrying", "addr", l.addr,
			"call", x.method.Name(), "error", err)
	}
}

// answeredRecently reports whether the other member has answered any call, such as a heartbeat, within the last election
// timeout.
func (l *link) answeredRecently() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.answeredAt) < l.electionTimeout
}

// receive waits for the response to the call x, and decodes it. err is the result of sending the request; if it is not
// nil, receive just returns it.
func (l *link) receive(x *exchange, err error) (wire.Message, error) {
	var b []byte
	if err == nil {
		err = x.stream.RecvMsg(&b)
	}
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.answeredAt = time.Now()
	l.mu.Unlock()
	r := x.method.NewResponse()
	return r, wire.Decode(b, r)
}

// ask makes a call and waits for the response. If the response contains an error, ask returns it as a remoteError.
func (l *links) ask(
	ctx context.Context, addr string, m *wire.Method, request wire.Message,
) (wire.Message, error) {
	return l.to(addr).ask(ctx, m, request)
}

func (l *link) ask(
	ctx context.Context, m *wire.Method, request wire.Message,
) (wire.Message, error) {
	x := &exchange{ctx: ctx, method: m, request: wire.Encode(request)}
	r, err := l.receive(x, l.begin(x))
	if err != nil {
		return nil, fmt.Errorf("%s at %s: %w", m.Name(), l.addr, err)
	}
	if e := wire.ErrorOf(r); e != nil {
		return nil, fmt.Errorf("%s at %s: %w", m.Name(), l.addr, &remoteError{e})
	}
	return r, nil
}

// remoteError is an error of a member of sofa-jraft.
type remoteError struct{ e *wire.Error }

// Error returns the text and the code.
func (e *remoteError) Error() string { return fmt.Sprintf("%s (code %d)", e.e.Text, e.e.Code) }
