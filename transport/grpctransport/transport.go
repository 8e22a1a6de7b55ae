package grpctransport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/jraft-go/jraft/internal/net/encryption"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Transport is a [transport.Transport] over gRPC. All methods may be called concurrently.
type Transport struct {
	encryptionMark
	o        options
	mesh     *mesh.Transport
	listener net.Listener
	server   *grpc.Server
	health   *health.Server // nil if the application has its own health service
}

type encryptionMark = encryption.Mark

var _ transport.Transport = (*Transport)(nil)

// Listen starts a transport on a TCP address, host:port. With port 0 the system picks one: [Transport.Addr] returns it.
// The transport also serves the standard gRPC health service.
//
// An address without a host, such as ":7000", listens on all interfaces. Peers can't dial it, so use [WithAdvertise] as
// well. Without that option, Listen logs a warning. Peers can still use the address in the group's configuration, but
// they take longer to reconnect after this process restarts.
func Listen(addr string, opts ...Option) (_ *Transport, err error) {
	t := &Transport{o: newOptions(opts)}
	t.o.shared.SharesServer = t.o.server != nil
	t.encryptionMark = encryption.New(t.o.shared.TLS != nil)
	if t.mesh, err = mesh.New(t.o.shared, carrier{&t.o}); err != nil {
		return nil, err
	}
	t.server = t.o.server
	if t.server == nil {
		t.server = grpc.NewServer(t.serverOptions()...)
	}
	services := t.server.GetServiceInfo()
	if _, ok := services[serviceName]; ok {
		return nil,
			errors.New("grpctransport: the server already has a transport; use one server for each")
	}
	if t.o.server != nil {
		if err := describeService(); err != nil {
			return nil, fmt.Errorf("grpctransport: describe the raft service for reflection: %w", err)
		}
	}
	listener, err := t.mesh.Listen(addr)
	if err != nil {
		return nil, err
	}
	t.server.RegisterService(t.serviceDesc(), nil)
	if _, ok := services[healthpb.Health_ServiceDesc.ServiceName]; !ok {
		t.health = health.NewServer()
		t.health.SetServingStatus(serviceName, healthpb.HealthCheckResponse_SERVING)
		t.server.RegisterService(t.healthDesc(), t.health)
	}
	if t.o.server == nil {
		t.listener = t.mesh.Limit(listener)
		t.mesh.Spawn(t.listen)
	} else {
		t.listener = sharedListener{listener, sync.OnceFunc(func() { t.mesh.Spawn(t.leaveServer) })}
		// Use a plain goroutine, which Transport.Close does not wait for. During GracefulStop, grpc.Server.Serve
		// returns only after the application's own calls have finished.
		go t.listenShared()
	}
	return t, nil
}

// Addr returns the address under which peers reach this process: the address set by [WithAdvertise], or else the
// listening address.
func (t *Transport) Addr() string { return t.mesh.Addr() }

// Register implements [transport.Transport].
func (t *Transport) Register(m transport.Member, h transport.Handler) error {
	return t.mesh.Register(m, h)
}

// Unregister implements [transport.Transport].
func (t *Transport) Unregister(group raft.GroupID) { t.mesh.Unregister(group) }

// MaxMessageBytes implements [transport.Transport]. See [WithMaxMessageBytes].
func (t *Transport) MaxMessageBytes() int { return t.mesh.MaxMessageBytes() }

// Send implements [transport.Transport]. [Transport.Stats] counts the messages that it drops.
func (t *Transport) Send(addr string, msgs []raft.Message) { t.mesh.Send(addr, msgs) }

// Call implements [transport.Transport]. Calls in progress fail if the peer stops answering pings on the control
// stream.
func (t *Transport) Call(ctx context.Context, addr string, r *transport.Request) ([]byte, error) {
	return t.mesh.Call(ctx, addr, r)
}

// KeepConnected implements [transport.Connector]. Members call it; applications need not.
func (t *Transport) KeepConnected(group raft.GroupID, peers []raft.Peer) {
	t.mesh.KeepConnected(group, peers)
}

// PeerError implements [transport.Diagnoser]. It also returns an error if only one of the two streams to the peer is
// down.
func (t *Transport) PeerError(addr string) error { return t.mesh.PeerError(addr) }

// CertificateExpires implements [transport.Diagnoser]. It considers the certificates that peers see, also those
// from callbacks and those of a server given to [WithServer].
func (t *Transport) CertificateExpires() time.Time { return t.mesh.CertificateExpires() }

// ListenerError returns the error that made the transport stop accepting connections, or nil. Temporary errors are
// retried and not returned. Members include the result in their health report.
func (t *Transport) ListenerError() error { return t.mesh.ListenerError() }

// Close implements [transport.Transport]. A handler must not call it.
func (t *Transport) Close() error {
	if t.health != nil {
		t.health.Shutdown()
	}
	t.mesh.Close(func() error {
		if t.o.server == nil {
			t.server.Stop()
		}
		return t.listener.Close()
	})
	return nil
}
