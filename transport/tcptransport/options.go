package tcptransport

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"

	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/raft"
)

// Option configures [Listen].
type Option func(*options)

type options struct{ shared *mesh.Options }

// Apply is for [mesh.Convert].
func (o *options) Apply(opt mesh.Option) { opt(o.shared) }

func shared(opt mesh.Option) Option { return mesh.Convert[Option](opt) }

// Defaults.
const (
	// DefaultMaxMessageBytes has room for the largest command that a member accepts by default, 4 MiB.
	DefaultMaxMessageBytes = mesh.DefaultMaxMessageBytes
	// DefaultQueueBytes is the default of [WithQueueBytes], 64 MiB.
	DefaultQueueBytes = mesh.DefaultQueueBytes
)

// WithCluster sets the cluster id. The transport refuses members and peers of other clusters.
// Without this option the first member that is registered sets the id.
func WithCluster(id string) Option {
	return shared(mesh.WithCluster(id))
}

// WithTLS makes peers authenticate each other by certificates. Each process needs a certificate for
// servers and clients, with a URI name "raft://<cluster>/<peer id>" for each of its members;
// [WithIdentity] is for other names. The transport refuses everybody else, and messages from
// members that the certificate does not name. Both configurations are copied. The server's always
// requires and verifies client certificates.
//
// No connection lasts longer than the certificates of its ends. Peers reconnect when three quarters
// of the time have passed, so GetCertificate and GetClientCertificate should return the new
// certificate by then. To change roots as well, use [WithTLSFunc].
func WithTLS(server, client *tls.Config) Option {
	return shared(mesh.WithTLS(server, client))
}

// WithTLSFunc is [WithTLS] with configurations that may change, roots included. The function is
// called for each connection, and from time to time to see whether a certificate expires soon. The
// calls are concurrent, and must return quickly. An error fails the connection.
//
// To change roots, do three steps, each on all members before the next: trust both the old and the
// new root; change the certificates; drop the old root. Existing connections last until one of
// their certificates expires.
func WithTLSFunc(current func() (server, client *tls.Config, err error)) Option {
	return shared(mesh.WithTLSFunc(current))
}

// WithIdentity sets the function that returns which members a certificate is for, in place of the
// URI names of [WithTLS]: for SPIFFE ids, or names of your own. It must return only ids of members
// of this cluster, and an error or no ids for everybody else. It is called for each stream and
// call, on both sides, concurrently. [WithTLSFiles] also calls it for this process's certificate.
//
// The certificate has been verified by crypto/tls, unless the configuration disables that: a server
// with ClientAuth RequireAnyClientCert and a verification function of its own, as SPIFFE libraries
// have, or a client with InsecureSkipVerify. Then only that function verifies, and the state has no
// VerifiedChains.
func WithIdentity(names func(tls.ConnectionState) ([]raft.PeerID, error)) Option {
	return shared(mesh.WithIdentity(names))
}

// WithMaxConnections limits the incoming connections. A peer has up to three. When there are too
// many, the transport closes those over which no member has authenticated, the oldest first, and
// then one from the address that has the most. The default is a quarter of the files that the
// process may open, and at most 4,096.
func WithMaxConnections(n int) Option {
	return shared(mesh.WithMaxConnections(n))
}

// WithDialer sets the function that connects to peers, instead of TCP. Its context ends when the
// time to connect is over, after two seconds. It gets host names as they are; without this option
// the transport looks them up in the background, and uses the last good addresses meanwhile. A
// deadline that it leaves on a connection is cleared.
//
// Messages leave soonest over a [*net.TCPConn] or [*net.UnixConn] that is not wrapped.
func WithDialer(dial func(ctx context.Context, addr string) (net.Conn, error)) Option {
	return shared(mesh.WithDialer(dial))
}

// WithAdvertise sets the address that [Transport.Addr] returns, under which peers reach this
// process. Set it when Listen has no host, as in ":7000", or when there is a proxy. It should be
// the address in the group's configuration. Default: the address that the transport listens on.
func WithAdvertise(addr string) Option {
	return shared(mesh.WithAdvertise(addr))
}

// WithMaxMessageBytes limits one message, in both directions. Larger ones are dropped and counted.
// It must have room for the largest command, node.Options.MaxCommandBytes. Use the same value on
// all members. Default: [DefaultMaxMessageBytes].
func WithMaxMessageBytes(n int) Option {
	return shared(mesh.WithMaxMessageBytes(n))
}

// WithQueueBytes limits the entries and commands that wait for one peer. More are dropped and
// counted. Default: [DefaultQueueBytes].
func WithQueueBytes(n int) Option {
	return shared(mesh.WithQueueBytes(n))
}

// WithLogger sets the logger. With nil nothing is logged. By default warnings and errors go to
// [slog.Default].
func WithLogger(l *slog.Logger) Option {
	return shared(mesh.WithLogger(l))
}

// WithTLSFiles is [WithTLS] with PEM files: the certificate of this process followed by its
// intermediates, its key, and the authorities that sign the certificates of all members. A block
// that can't be read is logged and skipped; [Listen] fails if the certificate needs it.
//
// To renew them, replace the files. They are read for each new connection and once a minute, and
// checked as a peer would check them: chain, usages, validity, member ids and host. If they fail,
// the log says why, and the earlier ones stay in use for as long as those pass. [WithTLSFunc] tells
// how to change the authorities.
func WithTLSFiles(certificate, key, authorities string) Option {
	return shared(mesh.WithTLSFiles(certificate, key, authorities))
}

// WithListener accepts connections from l instead of opening a port: from a Unix socket, or from a
// multiplexer that shares a port with other protocols. Peers need a matching [WithDialer]. The
// address given to [Listen] is then the default of [WithAdvertise]; if it is empty, that of l is.
//
// Once Listen has succeeded, [Transport.Close] closes l. If l ignores that, Close returns all the
// same. One call of Accept then remains, and the connection that it gets is closed.
func WithListener(l net.Listener) Option {
	return shared(mesh.WithListener(l))
}
