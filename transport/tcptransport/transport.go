package tcptransport

import (
	"context"
	"net"
	"time"

	"github.com/jraft-go/jraft/internal/net/encryption"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Transport is a [transport.Transport] over TCP. All methods may be called concurrently.
type Transport struct {
	encryptionMark
	o        *mesh.Options
	mesh     *mesh.Transport
	listener net.Listener
}

type encryptionMark = encryption.Mark

var _ transport.Transport = (*Transport)(nil)

// Listen starts a transport on a TCP address, host:port. With port 0 the system picks one:
// [Transport.Addr] returns it.
//
// An address without a host, such as ":7000", listens on all interfaces. Peers can't dial it, so
// use [WithAdvertise] as well.
func Listen(addr string, opts ...Option) (_ *Transport, err error) {
	t := &Transport{o: mesh.Defaults("tcptransport")}
	for _, opt := range opts {
		t.o.Require(opt != nil, "Listen was given a nil Option")
		if opt != nil {
			opt(&options{t.o})
		}
	}
	t.encryptionMark = encryption.New(t.o.TLS != nil)
	if t.mesh, err = mesh.New(t.o, carrier{t.o}); err != nil {
		return nil, err
	}
	listener, err := t.mesh.Listen(addr)
	if err != nil {
		return nil, err
	}
	t.listener = t.mesh.Limit(listener)
	t.mesh.Spawn(t.accept)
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
// from callbacks.
func (t *Transport) CertificateExpires() time.Time { return t.mesh.CertificateExpires() }

// CheckAddr returns an error if the transport could never dial addr. A member calls it before it stores a new
// address. With [WithDialer], every printable address is accepted.
func (t *Transport) CheckAddr(addr string) error { return t.mesh.CheckAddr(addr) }

// ListenerError returns the error that made the transport stop accepting connections, or nil. Temporary errors are
// retried and not returned. Members include the result in their health report.
func (t *Transport) ListenerError() error { return t.mesh.ListenerError() }

// Close implements [transport.Transport]. A handler must not call it.
func (t *Transport) Close() error {
	t.mesh.Close(t.listener.Close)
	return nil
}
