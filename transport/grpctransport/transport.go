package grpctransport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Transport is a [transport.Transport] over gRPC. All methods may be called concurrently.
type Transport struct {
	o                 options
	listener          net.Listener
	server            *grpc.Server
	health            *health.Server // nil if the application has its own
	clientCredentials credentials.TransportCredentials
	connections       *connTable // nil with WithServer
	registry          transport.Registry
	peers             sync.Map // address to *peer
	controlStreams    controlStreams
	kept              keptPeers
	refused, dropped  atomic.Uint64
	badConnections    atomic.Uint64
	warnedConnection  sync.Once
	warnedConnections sync.Once
	retries           atomic.Int64 // see retrySoon
	frames            framePool

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup // every goroutine of the transport

	serving     context.Context // of incoming streams; ends with ctx, or with leaveServer
	stopServing context.CancelFunc

	mu             sync.Mutex
	closed         bool
	peerCount      int
	loggedRefusals map[codes.Code]bool

	expires atomic.Int64 // see CertificateExpires, in seconds of Unix time; 0: not soon
}

var _ transport.Transport = (*Transport)(nil)

// Listen starts a transport on a TCP address, host:port. With port 0 the system picks one:
// [Transport.Addr] returns it. The transport also serves the standard gRPC health service.
//
// An address without a host, such as ":7000", listens on all interfaces. Peers can't dial it, so
// use [WithAdvertise] as well. Otherwise a peer still finds this process by the group's
// configuration, but reconnects later after a restart; a warning is logged.
func Listen(addr string, opts ...Option) (*Transport, error) {
	o := defaults()
	for _, opt := range opts {
		o.require(opt != nil, "Listen was given a nil Option")
		if opt != nil {
			opt(&o)
		}
	}
	return listen(addr, o)
}

func listen(addr string, o options) (*Transport, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	if o.listener != nil && o.advertise == "" {
		o.advertise = addr
	}
	t := &Transport{o: o, server: o.server, loggedRefusals: make(map[codes.Code]bool)}
	if o.pinned {
		if err := t.registry.Pin(o.cluster); err != nil {
			return nil, err
		}
	}
	t.clientCredentials = insecure.NewCredentials()
	if o.tls != nil {
		t.clientCredentials = o.tls.clientCredentials()
	}
	if o.server == nil {
		t.connections = newConnTable(&t.o, t.warnClosed)
		t.server = grpc.NewServer(t.serverOptions()...)
	}
	services := t.server.GetServiceInfo()
	if _, ok := services[serviceName]; ok {
		return nil,
			errors.New("grpctransport: the server already has a transport; use one server for each")
	}
	listener, err := o.openListener(addr)
	if err != nil {
		return nil, fmt.Errorf("grpctransport: %w", err)
	}
	t.listener = sharedListener{listener, sync.OnceFunc(func() { t.spawn(t.leaveServer) })}
	if t.connections != nil {
		t.listener = boundedListener{listener, t.connections}
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.serving, t.stopServing = context.WithCancel(t.ctx)
	t.server.RegisterService(t.serviceDesc(), nil)
	if _, ok := services[healthpb.Health_ServiceDesc.ServiceName]; !ok {
		t.health = health.NewServer()
		t.health.SetServingStatus(serviceName, healthpb.HealthCheckResponse_SERVING)
		t.server.RegisterService(t.healthDesc(), t.health)
	}
	if o.tls == nil && !isLoopback(listener.Addr()) {
		o.logger.Warn("grpctransport: peers are not authenticated: anybody who reaches this port can "+
			"read and change all data. Use WithTLSFiles, or let only members reach the port",
			"addr", listener.Addr().String())
	}
	if isUnspecified(t.Addr()) {
		o.logger.Warn("grpctransport: peers can't dial this address; set WithAdvertise to one that "+
			"they can", "addr", t.Addr())
	}
	if o.server == nil {
		t.spawn(t.listen)
	} else {
		go t.listen() // during GracefulStop, Serve waits for the application's calls. Close must not
	}
	if o.tls != nil {
		t.spawn(t.watchCertificate)
	}
	return t, nil
}

// isLoopback reports whether only this machine reaches an address.
func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	_, unix := a.(*net.UnixAddr)
	return unix || ok && tcp.IP.IsLoopback()
}

// isUnspecified reports whether an address has no host that peers can dial.
func isUnspecified(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return false // another kind of address, for WithDialer
	}
	ip, _ := netip.ParseAddr(host)
	return host == "" || ip.IsValid() && ip.IsUnspecified()
}

func (t *Transport) serverOptions() []grpc.ServerOption {
	creds := insecure.NewCredentials()
	if t.o.tls != nil {
		creds = t.o.tls.serverCredentials()
	}
	opts := append(streamOptions(t.o.maxMessageBytes),
		serverCodec(), grpc.MaxConcurrentStreams(maxStreams),
		grpc.ConnectionTimeout(2*t.o.times.connect), grpc.Creds(sniffingCredentials{creds, t}))
	return append(opts, t.o.serverOptions...)
}

// warnClosed logs the first incoming connection that was closed to make room.
func (t *Transport) warnClosed(c net.Conn, reason string) {
	t.warnedConnections.Do(func() {
		t.o.logger.Warn("grpctransport: closed an incoming connection to make room; further ones are "+
			"counted in Stats", "from", c.RemoteAddr().String(), "cause", reason)
	})
}

func (t *Transport) listen() {
	err := t.server.Serve(t.listener)
	if err != nil && !errors.Is(err, grpc.ErrServerStopped) && t.ctx.Err() == nil {
		t.o.logger.Error("grpctransport: the listener failed, so peers can no longer reach this "+
			"process; restart it", "addr", t.Addr(), "error", err)
	}
}

// spawn runs f in a goroutine that Close waits for. It returns false, and does nothing, once the
// transport is closed.
func (t *Transport) spawn(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.wg.Go(f)
	return true
}

// enter begins a call that Close waits for; wg.Done ends it. It returns false once the transport is
// closed.
func (t *Transport) enter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.closed {
		t.wg.Add(1)
	}
	return !t.closed
}

// Addr returns the address under which peers reach this process: that of [WithAdvertise], or else
// the one that it listens on.
func (t *Transport) Addr() string {
	if t.o.advertise != "" {
		return t.o.advertise
	}
	return t.listener.Addr().String()
}

// Register implements [transport.Transport].
func (t *Transport) Register(m transport.Member, h transport.Handler) error {
	err := t.registry.Register(m, h)
	if err == nil {
		t.o.files.register(m, t.Addr())
	}
	t.retrySoon()
	return err
}

// Unregister implements [transport.Transport].
func (t *Transport) Unregister(group raft.GroupID) {
	t.o.files.unregister(group)
	t.registry.Unregister(group)
	t.KeepConnected(group, nil)
	t.retrySoon()
}

// retryPause is the shortest time between two calls of retryNow.
const retryPause = 250 * time.Millisecond

// retrySoon ends the back-off to all peers, so that a new member need not wait for it. When many
// groups start or stop together, it does so once in each retryPause.
func (t *Transport) retrySoon() {
	if t.retries.Add(1) > 1 {
		return
	}
	t.retryNow()
	t.spawn(func() {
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
func (t *Transport) MaxMessageBytes() int { return t.o.maxMessageBytes }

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

// Close implements [transport.Transport]. A handler must not call it.
func (t *Transport) Close() error {
	t.mu.Lock()
	first := !t.closed
	t.closed = true
	t.mu.Unlock()
	if first {
		if t.health != nil {
			t.health.Shutdown()
		}
		t.cancel()
		if t.o.server == nil {
			t.server.Stop()
		}
		// The server may have closed the listener already.
		if err := t.listener.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			t.o.logger.Warn("grpctransport: closing the listener failed", "error", err)
		}
	}
	t.wg.Wait()
	t.peers.Range(func(_, p any) bool {
		p.(*peer).calls.close(raft.ErrStopped)
		return true
	})
	t.registry.Close()
	return nil
}
