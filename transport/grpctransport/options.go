package grpctransport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Option configures [Listen].
type Option func(*options)

type options struct {
	cluster         string
	pinned          bool
	advertise       string
	tls             tlsSource // nil: no TLS
	files           *tlsFiles // nil: TLS does not come from files
	names           func(tls.ConnectionState) ([]raft.PeerID, error)
	openHealth      bool
	maxConnections  int // 0: derived from the descriptor limit
	dialer          func(ctx context.Context, addr string) (net.Conn, error)
	lookup          func(ctx context.Context, host string) ([]net.IPAddr, error)
	revision        envelope.Revision
	listener        net.Listener // nil: a TCP port
	server          *grpc.Server
	serverOptions   []grpc.ServerOption
	dialOptions     []grpc.DialOption
	maxMessageBytes int
	queueBytes      int
	logger          *slog.Logger
	times           times
	errs            []error // of wrong options; Listen returns them
}

// require adds an error unless ok.
func (o *options) require(ok bool, problem string) {
	if !ok {
		o.errs = append(o.errs, errors.New("grpctransport: "+problem))
	}
}

// times are the time limits of streams.
type times struct {
	connect     time.Duration // for dialing, TLS and the handshake
	backoffMin  time.Duration // before the second attempt in a row; doubles
	backoffMax  time.Duration
	ping        time.Duration // between two pings of a stream
	silence     time.Duration // without a pong, until a stream is closed
	idle        time.Duration // without a message, until a stream that nobody keeps is closed
	orphan      time.Duration // without a frame, until the receiving side closes a stream
	call        time.Duration // for one call, until its reply has been read
	request     time.Duration // from the headers of a request to its end
	write       time.Duration // for one write to a connection, if the peer does not read
	linger      time.Duration // from GracefulStop of a shared server to the end of raft's streams
	certificate time.Duration // between two looks at the certificate of this process
}

func defaults() options {
	return options{
		maxMessageBytes: DefaultMaxMessageBytes,
		queueBytes:      DefaultQueueBytes,
		logger:          logs.Default(),
		lookup:          lookupIP,
		revision:        envelope.Newest,
		times: times{
			connect:     2 * time.Second,
			backoffMin:  50 * time.Millisecond,
			backoffMax:  500 * time.Millisecond,
			ping:        time.Second,
			silence:     3 * time.Second,
			idle:        time.Minute,
			orphan:      20 * time.Second,
			call:        transport.MaxCallTime,
			request:     5 * time.Second,
			write:       20 * time.Second,
			linger:      5 * time.Second,
			certificate: time.Minute,
		},
	}
}

// Defaults and bounds.
const (
	// DefaultMaxMessageBytes has room for the largest command that a member accepts by default, 4 MiB.
	DefaultMaxMessageBytes = 8 << 20
	// DefaultQueueBytes is the default of [WithQueueBytes].
	DefaultQueueBytes = 64 << 20

	maxPings          = 4096     // unanswered, on one stream
	controlQueueBytes = 16 << 20 // of waiting control messages: several rounds of 10,000 groups
	frameBytes        = 1 << 20  // messages are sent together up to this size
	maxPeers          = 1024     // addresses

	// windowBytes is how much may be in flight on a stream. It is fixed, because gRPC's dynamic window
	// costs a ping for every few messages.
	windowBytes = 8 << 20

	// maxHeaderBytes limits the headers of a stream, as HTTP/2 counts them. Raft needs 1 KiB; the rest
	// is for proxies and tracing.
	maxHeaderBytes = 16 << 10
	// maxStreams limits the streams of one connection. Calls beyond transport.MaxConcurrentRequests
	// need a stream, too, to be refused.
	maxStreams = 4 * transport.MaxConcurrentRequests
)

func (o *options) validate() error {
	errs := slices.Clone(o.errs)
	if o.maxMessageBytes < 1<<10 || o.maxMessageBytes > 1<<30 {
		errs = append(errs, fmt.Errorf("grpctransport: MaxMessageBytes is %d, need 1 KiB to 1 GiB",
			o.maxMessageBytes))
	}
	if o.queueBytes < o.maxMessageBytes {
		errs = append(errs,
			fmt.Errorf("grpctransport: QueueBytes is %d, need at least MaxMessageBytes, %d",
				o.queueBytes, o.maxMessageBytes))
	}
	if o.server != nil && len(o.serverOptions) > 0 {
		errs = append(errs,
			errors.New("grpctransport: WithServerOptions has no effect with WithServer; leave it out"))
	}
	if o.server != nil && o.maxConnections != 0 {
		errs = append(errs, errors.New("grpctransport: WithMaxConnections has no effect "+
			"with WithServer; leave it out"))
	}
	if o.names != nil && o.tls == nil {
		errs = append(errs, errors.New("grpctransport: WithIdentity needs WithTLS"))
	}
	return errors.Join(append(errs, raft.ValidateCluster(o.cluster))...)
}

// WithCluster sets the cluster id. The transport refuses members and peers of other clusters.
// Without this option the first member that is registered sets the id.
func WithCluster(id string) Option {
	return func(o *options) { o.cluster, o.pinned = id, true }
}

// WithTLS makes peers authenticate each other by certificates. Each process needs a certificate for
// servers and clients, with a URI name "raft://<cluster>/<peer id>" for each of its members;
// [WithIdentity] is for other names. The transport refuses everybody else, also for the health
// service (but see [WithOpenHealth]), and messages from members that the certificate does not name.
// Both configurations are copied. The server's always requires and verifies client certificates.
//
// No connection lasts longer than the certificates of its ends. Peers reconnect when three quarters
// of the time have passed, so GetCertificate and GetClientCertificate should return the new
// certificate by then. To change roots as well, use [WithTLSFunc].
//
// With [WithServer] the application's server does TLS, and must require client certificates. The
// transport then ignores the server configuration, but still checks names and expiry.
func WithTLS(server, client *tls.Config) Option {
	return func(o *options) {
		o.require(server != nil && client != nil,
			"WithTLS needs a server and a client configuration; leave the option out to go without TLS")
		forServer, forClient := server.Clone(), client.Clone() // nil stays nil
		o.tls = func() (*tls.Config, *tls.Config, error) { return forServer, forClient, nil }
	}
}

// WithTLSFunc is [WithTLS] with configurations that may change, roots included. The function is
// called for each connection, and from time to time to see whether a certificate expires soon. The
// calls are concurrent, and must return quickly. An error fails the connection.
//
// To change roots, do three steps, each on all members before the next: trust both the old and the
// new root; change the certificates; drop the old root. Existing connections last until one of
// their certificates expires.
func WithTLSFunc(current func() (server, client *tls.Config, err error)) Option {
	return func(o *options) {
		o.require(current != nil, "WithTLSFunc needs a function; leave the option out to go without TLS")
		o.tls = current
	}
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
	return func(o *options) {
		o.require(names != nil, "WithIdentity needs a function; leave the option out to use URI names")
		o.names = names
	}
}

// WithOpenHealth lets clients that are not members use the health service, for load balancers. They
// still need a certificate of the same authority. Without TLS it is always open.
func WithOpenHealth() Option {
	return func(o *options) { o.openHealth = true }
}

// WithMaxConnections limits the incoming connections. A peer has up to three. When there are too
// many, the transport closes those over which no member has authenticated, the oldest first, and
// then one from the address that has the most. The default is a quarter of the files that the
// process may open, and at most 4,096.
func WithMaxConnections(n int) Option {
	return func(o *options) {
		o.require(n > 0, "WithMaxConnections needs a positive number")
		o.maxConnections = n
	}
}

// WithDialer sets the function that connects to peers, instead of TCP. Its context ends when the
// time to connect is over, after two seconds. It gets host names as they are; without this option
// the transport looks them up in the background, and uses the last good addresses meanwhile. A
// deadline that it leaves on a connection is cleared.
func WithDialer(dial func(ctx context.Context, addr string) (net.Conn, error)) Option {
	return func(o *options) {
		o.require(dial != nil, "WithDialer needs a function; leave the option out to dial TCP")
		o.dialer = dial
	}
}

// WithServerOptions adds options for the transport's gRPC server, such as interceptors or a
// stats.Handler.
func WithServerOptions(opts ...grpc.ServerOption) Option {
	return func(o *options) {
		o.require(!slices.Contains(opts, nil), "WithServerOptions got a nil option")
		o.serverOptions = append(o.serverOptions, opts...)
	}
}

// WithDialOptions adds options for the connections to peers, such as interceptors or a
// stats.Handler.
func WithDialOptions(opts ...grpc.DialOption) Option {
	return func(o *options) {
		o.require(!slices.Contains(opts, nil), "WithDialOptions got a nil option")
		o.dialOptions = append(o.dialOptions, opts...)
	}
}

// WithAdvertise sets the address that [Transport.Addr] returns, under which peers reach this
// process. Set it when Listen has no host, as in ":7000", or when there is a proxy. It should be
// the address in the group's configuration. Default: the address that the transport listens on.
func WithAdvertise(addr string) Option {
	return func(o *options) { o.advertise = addr }
}

// WithMaxMessageBytes limits one message, in both directions. Larger ones are dropped and counted.
// It must have room for the largest command, node.Options.MaxCommandBytes. Use the same value on
// all members. Default: [DefaultMaxMessageBytes].
func WithMaxMessageBytes(n int) Option {
	return func(o *options) { o.maxMessageBytes = n }
}

// WithQueueBytes limits the entries and commands that wait for one peer. More are dropped and
// counted. Default: [DefaultQueueBytes].
func WithQueueBytes(n int) Option {
	return func(o *options) { o.queueBytes = n }
}

// WithLogger sets the logger. With nil nothing is logged. By default warnings and errors go to
// [slog.Default].
func WithLogger(l *slog.Logger) Option {
	if l == nil {
		l = slog.New(slog.DiscardHandler)
	}
	return func(o *options) { o.logger = l }
}

// streamOptions returns what raft's streams need of any server.
func streamOptions(maxMessageBytes int) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxFrameBytes(maxMessageBytes)),
		grpc.StaticStreamWindowSize(windowBytes), grpc.StaticConnWindowSize(windowBytes),
		grpc.MaxHeaderListSize(maxHeaderBytes),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: 2 * time.Minute, // peers close an idle connection after one
			Time:              10 * time.Second,
			Timeout:           5 * time.Second,
		}),
	}
}

// maxFrameBytes returns the size of the largest gRPC message: several messages of up to frameBytes
// together, or one large message.
func maxFrameBytes(maxMessageBytes int) int {
	return frameHeadBytes + max(frameBytes, lengthBytes+maxMessageBytes)
}
