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

// Apply applies an internal option. It exists for [mesh.Convert].
func (o *options) Apply(opt mesh.Option) { opt(o.shared) }

func shared(opt mesh.Option) Option { return mesh.Convert[Option](opt) }

// These are the defaults of the options.
const (
	// DefaultMaxMessageBytes is large enough for the largest command that a member accepts by default, 4 MiB.
	DefaultMaxMessageBytes = mesh.DefaultMaxMessageBytes
	// DefaultQueueBytes is the default of [WithQueueBytes], 64 MiB.
	DefaultQueueBytes = mesh.DefaultQueueBytes
)

// WithCluster sets the cluster id. The transport refuses members and peers of other clusters.
// Without this option the first member that is registered sets the id.
func WithCluster(id string) Option {
	return shared(mesh.WithCluster(id))
}

// WithTLS makes peers authenticate each other by certificates. Each process needs a certificate that is valid for both
// server and client use. It must have a URI name "raft://<cluster>/<peer id>" for each member of the process. To use
// other names, see [WithIdentity]. The transport refuses peers without such a certificate, and drops messages from
// members that the certificate does not name. Both configurations are copied. The server configuration always requires
// and verifies client certificates.
//
// A connection is closed when the certificate of either end expires. Peers reconnect when three quarters of the
// remaining validity have passed, so GetCertificate and GetClientCertificate should return the new certificate by
// then. To change roots as well, use [WithTLSFunc]. The warning of an expiry follows the certificates that
// callbacks return for peers. For its sake, peers also reconnect when the last quarter of such a certificate's validity
// begins, and then every ten minutes until it is renewed. The callbacks must not block, because the transport may wait for
// them before it connects to that peer again.
func WithTLS(server, client *tls.Config) Option {
	return shared(mesh.WithTLS(server, client))
}

// WithTLSFunc is [WithTLS] with configurations that may change, roots included. The function is
// called for each connection, and from time to time to see whether a certificate expires soon. The
// calls are concurrent, and must not block. An error fails the connection.
//
// To change roots, first trust both the old and the new root, then change the certificates, and finally drop the old
// root. Finish each step on all members before you begin the next. Existing connections last until one of their
// certificates expires.
func WithTLSFunc(current func() (server, client *tls.Config, err error)) Option {
	return shared(mesh.WithTLSFunc(current))
}

// WithIdentity sets the function that maps a certificate to the members that it identifies. It replaces the URI names
// of [WithTLS], for example to use SPIFFE ids or names of your own. The function must return only ids of members of
// this cluster, and an error or no ids for any other certificate. It is called concurrently for each stream and call,
// on both sides, and must not block. [WithTLSFiles] also calls it for this process's certificate.
//
// The certificate has been verified by crypto/tls, unless the TLS configuration disables that. A client configuration
// disables it with InsecureSkipVerify. A server configuration disables it with ClientAuth RequireAnyClientCert and a
// verification function of its own, as in SPIFFE libraries. Then only the configuration's own function verifies the
// certificate, and the connection state has no VerifiedChains.
func WithIdentity(names func(tls.ConnectionState) ([]raft.PeerID, error)) Option {
	return shared(mesh.WithIdentity(names))
}

// WithMaxConnections limits the number of incoming connections. Each peer uses up to three. At the limit, the
// transport first closes unauthenticated connections, oldest first, and then a connection from the address that has
// the most. The default is a quarter of the process's limit on open files, and at most 4,096.
func WithMaxConnections(n int) Option {
	return shared(mesh.WithMaxConnections(n))
}

// WithDialer sets the function that connects to peers, instead of TCP. Its context is canceled after the connect
// timeout of two seconds. It receives host names unresolved. Without this option, the transport resolves them in the
// background, and uses the last good addresses meanwhile. Any deadline that the function leaves on a connection is
// cleared.
//
// The function must return when its context ends. Until it does, the transport does not replace that connection, and
// [Transport.Close] waits.
//
// Latency is lowest if the function returns an unwrapped [*net.TCPConn] or [*net.UnixConn].
func WithDialer(dial func(ctx context.Context, addr string) (net.Conn, error)) Option {
	return shared(mesh.WithDialer(dial))
}

// WithAdvertise sets the address that [Transport.Addr] returns, under which peers reach this
// process. Set it when Listen has no host, as in ":7000", or when there is a proxy. It should be
// the address in the group's configuration. Default: the address that the transport listens on.
func WithAdvertise(addr string) Option {
	return shared(mesh.WithAdvertise(addr))
}

// WithMaxMessageBytes limits the size of a message, sent or received. Larger messages are dropped and counted. The
// limit must leave room for the largest command, node.Options.MaxCommandBytes, and for a part of a snapshot,
// snapshot.MaxReplyBytes, which is a little more than 1 MiB. Use the same value on all members.
// Default: [DefaultMaxMessageBytes].
func WithMaxMessageBytes(n int) Option {
	return shared(mesh.WithMaxMessageBytes(n))
}

// WithQueueBytes limits the size of the entries and commands that are queued for one peer. Further messages are
// dropped and counted. Default: [DefaultQueueBytes].
func WithQueueBytes(n int) Option {
	return shared(mesh.WithQueueBytes(n))
}

// WithCompression compresses entries, forwarded commands and snapshots between this process and every peer that also has
// this option. Other peers are sent the data as it is. Heartbeats and votes are never
// compressed, and neither is data that does not shrink. All limits apply to the uncompressed size.
//
// Compression costs CPU time, so use it where the link is slow, or its traffic is billed. Despite TLS, someone who can both
// submit commands and watch the size of the traffic may be able to guess secrets in other commands.
func WithCompression() Option {
	return shared(mesh.WithCompression())
}

// WithLogger sets the logger. With nil nothing is logged. By default warnings and errors go to
// [slog.Default]. A logger that blocks does not stop the transport; see node.Options.Logger.
func WithLogger(l *slog.Logger) Option {
	return shared(mesh.WithLogger(l))
}

// WithTLSFiles is [WithTLS] with three PEM files. The first has this process's certificate, followed by its
// intermediates. The second has its key. The third has the authorities that sign the certificates of all members. An
// unreadable PEM block is logged and skipped, but [Listen] fails if the certificate needs that block.
//
// To renew the certificates, replace the files. They are read for each new connection and once a minute, and checked
// as a peer would check them: chain, usages, validity, member ids and host. If the new files fail these checks, the
// reason is logged, and the earlier files stay in use for as long as they pass. [WithTLSFunc] explains how to change
// the authorities.
func WithTLSFiles(certificate, key, authorities string) Option {
	return shared(mesh.WithTLSFiles(certificate, key, authorities))
}

// WithPlaintext lets [Listen] serve beyond loopback without TLS, which it otherwise refuses. Whoever reaches the port can then
// act as a member, and read and change all data. So use it only on a network that nobody else reaches, or if your listener or
// a service mesh authenticates the peers. It has no effect beside TLS.
func WithPlaintext() Option {
	return shared(mesh.WithPlaintext())
}

// WithListener accepts connections from l instead of opening a port, for example from a Unix socket, or from a
// multiplexer that shares a port with other protocols. Peers need a matching [WithDialer]. The default for
// [WithAdvertise] is then the address given to [Listen] or, if that is empty, the address of l.
//
// The method Close of a connection must not block, and must end the connection's pending reads and writes.
//
// Once Listen has succeeded, [Transport.Close] closes l. Close returns even if that does not unblock l.Accept. Any
// connection that the pending Accept later returns is closed.
func WithListener(l net.Listener) Option {
	return shared(mesh.WithListener(l))
}
