package mesh

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Transport implements [transport.Transport], except for the I/O, which it leaves to a [Carrier]. All methods may be
// called concurrently.
type Transport struct {
	o           *Options
	logGuard    *logs.Guard
	carrier     Carrier
	addr        string
	connections *connTable
	registry    transport.Registry
	members     localMembers
	process     string                       // the value of keyProcess
	firstGroup  atomic.Pointer[raft.GroupID] // the first group that was registered
	// severalGroups is set for good once a second group is registered.
	severalGroups atomic.Bool
	// peers maps each address, as a string, to its *peer.
	peers             sync.Map
	controlStreams    controlStreams
	kept              keptPeers
	refused, dropped  atomic.Uint64
	badConnections    atomic.Uint64
	warnedConnection  sync.Once
	warnedConnections sync.Once
	verified          verifiedConnections
	// retries counts the recent calls of retrySoon, so that a burst of calls can share one reset of the reconnect
	// backoff.
	retries     atomic.Int64
	listenerErr atomic.Pointer[error]

	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // counts every goroutine of the transport

	serving     context.Context // the context of incoming streams; canceled by Close or StopServing
	stopServing context.CancelFunc

	mu             sync.Mutex
	closed         bool
	peerCount      int
	loggedRefusals map[string]bool

	expires atomic.Int64 // the result of CertificateExpires in Unix seconds, or 0 for the zero time
	// chosen is the last result of the application's GetClientCertificate, or nil.
	chosen atomic.Pointer[chosenChain]
	// reportedExpiring is nil until a peer has reported the server's certificate. It then points to the last report if that
	// came in the certificate's last quarter, and otherwise to zero.
	reportedExpiring atomic.Pointer[validity]
	// hasFixedCertificate is true if the server configuration had one certificate and no callbacks at the last check.
	hasFixedCertificate atomic.Bool
	// ownsCredentials is true if a shared server takes its certificates from this transport.
	ownsCredentials atomic.Bool
}

// New checks the options and returns a transport. The transport needs no Close until Listen has succeeded.
func New(o *Options, c Carrier) (*Transport, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	t := &Transport{o: o, carrier: c, process: rand.Text(), loggedRefusals: make(map[string]bool)}
	o.Logger, t.logGuard = logs.Guarded(o.Logger)
	if o.TLS != nil {
		o.TLS = t.recordClientChain(o.TLS)
	}
	t.connections = newConnTable(o, t.warnClosed)
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.serving, t.stopServing = context.WithCancel(t.ctx)
	if o.pinned {
		return t, t.registry.Pin(o.cluster)
	}
	return t, nil
}

// Listen starts the transport, and returns its listener. The caller must accept the connections, and close the
// listener.
func (t *Transport) Listen(addr string) (net.Listener, error) {
	o := t.o
	listener, err := o.openListener(addr)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.name, err)
	}
	switch {
	case o.advertise != "":
		t.addr = o.advertise
	case o.listener != nil && addr != "":
		t.addr = addr
	default:
		t.addr = listener.Addr().String()
	}
	if isUnspecified(t.Addr()) {
		o.Logger.Warn(o.name+": peers can't dial this address; set WithAdvertise to one that "+
			"they can", "addr", t.Addr())
	}
	if o.TLS != nil {
		t.Spawn(t.watchCertificate)
	}
	return &retryingListener{Listener: listener, t: t}, nil
}

// Context returns a context that Close cancels.
func (t *Transport) Context() context.Context { return t.ctx }

// Serving returns a context that Close or StopServing cancels.
func (t *Transport) Serving() context.Context { return t.serving }

// StopServing ends all incoming streams and calls, because the application has stopped its server.
func (t *Transport) StopServing() {
	t.listenerErr.Store(new(errors.New("the transport's gRPC server was stopped")))
	t.stopServing()
}

// CheckAddr returns an error if the transport could never dial addr.
func (t *Transport) CheckAddr(addr string) error {
	if t.o.dialer != nil {
		return address.CheckText(addr)
	}
	return address.CheckTCP(addr)
}

// isUnspecified reports whether an address has no host that peers can dial.
func isUnspecified(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		// The address is not host:port. Assume that a custom dialer (WithDialer) understands it.
		return false
	}
	ip, _ := netip.ParseAddr(host)
	return host == "" || (ip.IsValid() && ip.IsUnspecified())
}

// warnClosed warns, only once, that an incoming connection was closed because of the connection or memory limit.
func (t *Transport) warnClosed(c net.Conn, reason string) {
	t.warnedConnections.Do(func() {
		t.o.Logger.Warn(t.o.name+": closed an incoming connection to make room; further ones are "+
			"counted in Stats", "from", c.RemoteAddr().String(), "cause", reason)
	})
}

// Spawn runs f in a goroutine that Close waits for. It returns false, and does nothing, once the
// transport is closed.
func (t *Transport) Spawn(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Go(f)
	return true
}

// enter registers a call that Close must wait for. The caller ends it with t.wg.Done. enter returns false once the
// transport is closed.
func (t *Transport) enter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.wg.Add(1)
	}
	return !t.closed
}

// Addr returns the address under which peers reach this process: the address set by [WithAdvertise], or else the
// listening address.
func (t *Transport) Addr() string { return t.addr }

// Register implements [transport.Transport].
func (t *Transport) Register(m transport.Member, h transport.Handler) error {
	err := t.registry.Register(m, t.wrapHandler(m.Group, h))
	if err == nil {
		t.members.add(m, h)
		t.o.files.register(m, t.Addr())
	}
	t.retrySoon()
	return err
}

// Unregister implements [transport.Transport].
func (t *Transport) Unregister(group raft.GroupID) {
	t.o.files.unregister(group)
	t.members.remove(group)
	t.registry.Unregister(group)
	t.KeepConnected(group, nil)
	t.retrySoon()
}

// retryPause is the minimum time between two resets of the reconnect backoff of all peers.
const retryPause = 250 * time.Millisecond

// retrySoon resets the reconnect backoff of all peers, so that a new member can connect at once. It does so at most
// once per retryPause, because many groups may start or stop together.
func (t *Transport) retrySoon() {
	if t.retries.Add(1) > 1 {
		return
	}
	t.retryNow()
	t.Spawn(func() {
		for {
			select {
			case <-time.After(retryPause):
			case <-t.ctx.Done():
				return
			}
			if t.retries.CompareAndSwap(1, 0) {
				return
			}
			t.retries.Store(1)
			t.retryNow()
		}
	})
}

func (t *Transport) retryNow() {
	t.peers.Range(func(_, p any) bool {
		p.(*peer).retryNow()
		return true
	})
}

// MaxMessageBytes implements [transport.Transport]. See [WithMaxMessageBytes].
func (t *Transport) MaxMessageBytes() int { return t.o.MaxMessageBytes }

// Send implements [transport.Transport]. [Transport.Stats] counts the messages that it drops.
func (t *Transport) Send(addr string, msgs []raft.Message) {
	if len(msgs) == 0 || t.ctx.Err() != nil {
		return
	}
	p := t.peer(addr)
	if p == nil {
		t.dropped.Add(uint64(len(msgs)))
		return
	}
	p.send(msgs)
}

// Close shuts the transport down, and waits for its goroutines. The first Close calls stop, which must close the
// listener and the incoming connections.
func (t *Transport) Close(stop func() error) {
	t.mu.Lock()
	first := !t.closed
	t.closed = true
	t.mu.Unlock()
	if first {
		t.cancel()
		if err := stop(); err != nil && !errors.Is(err, net.ErrClosed) {
			t.o.Logger.Warn(t.o.name+": closing the listener failed", "error", err)
		}
	}
	t.wg.Wait()
	t.peers.Range(func(_, p any) bool {
		p.(*peer).calls.close(raft.ErrStopped)
		return true
	})
	t.registry.Close()
	t.members.removeAll()
	t.logGuard.Close(context.Background())
}
