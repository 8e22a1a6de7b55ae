package mesh

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/logs"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Option changes Options. The public packages have the full documentation of each.
type Option func(*Options)

// Options are the settings that all transports have.
type Options struct {
	name            string // the name of the public package, which prefixes errors and log lines
	cluster         string
	pinned          bool
	advertise       string
	TLS             TLSSource // nil without TLS
	files           *tlsFiles // nil unless WithTLSFiles was used
	names           func(tls.ConnectionState) ([]raft.PeerID, error)
	MaxConnections  int // if 0, the limit is derived from the descriptor limit
	dialer          func(ctx context.Context, addr string) (net.Conn, error)
	lookup          func(ctx context.Context, host string) ([]net.IPAddr, error)
	release         int
	listener        net.Listener // if nil, Listen opens a TCP port
	MaxMessageBytes int
	queueBytes      int
	compression     bool
	plaintext       bool
	Logger          *slog.Logger
	Times           Times
	errs            []error // errors about invalid options, which New returns

	// SharesServer is true if the server, and with it the server's side of TLS, belongs to the application.
	SharesServer bool
}

// Convert wraps an internal option as an Option of a public transport package, which need not export it.
func Convert[O ~func(T), T interface{ Apply(Option) }](opt Option) O {
	return func(options T) { options.Apply(opt) }
}

// Require records problem as an invalid option unless ok is true.
func (o *Options) Require(ok bool, problem string) {
	if !ok {
		o.errs = append(o.errs, errors.New(o.name+": "+problem))
	}
}

// Times are the timeouts and intervals of a transport.
type Times struct {
	Connect    time.Duration // limits dialing, TLS and the handshake together
	BackoffMin time.Duration // the first delay between attempts to connect, which doubles up to BackoffMax
	BackoffMax time.Duration
	Ping       time.Duration // the interval between pings on a stream
	Silence    time.Duration // the sender closes a stream after this long without a pong
	// Idle is how long a stream may carry no messages before it is closed. Streams to peers that were passed to
	// KeepConnected stay open.
	Idle time.Duration
	// Orphan is how long the receiver waits for a ping or bulk data, such as log entries, before it closes a stream.
	Orphan      time.Duration
	Call        time.Duration // limits one call, including the reading of its reply
	Request     time.Duration // limits how long a request may take to arrive after its headers
	Write       time.Duration // limits one write to an incoming connection
	Certificate time.Duration // the interval between checks of this process's certificate
	// Renewal is the interval between checks of this process's certificate while that certificate is due for renewal.
	Renewal time.Duration
}

// Defaults returns the default options. name is the public package's name, which prefixes errors and log lines.
func Defaults(name string) *Options {
	return &Options{
		name:            name,
		MaxMessageBytes: DefaultMaxMessageBytes,
		queueBytes:      DefaultQueueBytes,
		Logger:          logs.Default(),
		lookup:          lookupIP,
		release:         envelope.Release,
		Times: Times{
			Connect:     2 * time.Second,
			BackoffMin:  50 * time.Millisecond,
			BackoffMax:  500 * time.Millisecond,
			Ping:        time.Second,
			Silence:     3 * time.Second,
			Idle:        time.Minute,
			Orphan:      20 * time.Second,
			Call:        transport.MaxCallTime,
			Request:     5 * time.Second,
			Write:       20 * time.Second,
			Certificate: time.Minute,
			Renewal:     2 * time.Second,
		},
	}
}

const (
	// DefaultMaxMessageBytes is large enough for the largest command that a member accepts by default, 4 MiB.
	DefaultMaxMessageBytes = 8 << 20
	// DefaultQueueBytes is the default of [WithQueueBytes].
	DefaultQueueBytes = 64 << 20

	controlQueueBytes = 16 << 20 // limits queued control messages; enough for several heartbeats of 10,000 groups
	frameBytes        = 1 << 20  // messages are batched into frames of up to this size
	maxPeers          = 1024     // limits the number of peer addresses

	// WindowBytes is the flow control window: the maximum number of bytes in flight on one stream.
	WindowBytes = 8 << 20
)

func (o *Options) validate() error {
	o.Require(o.MaxMessageBytes >= 1<<10 && o.MaxMessageBytes <= 1<<30,
		fmt.Sprintf("MaxMessageBytes is %d, need 1 KiB to 1 GiB", o.MaxMessageBytes))
	o.Require(o.queueBytes >= o.MaxMessageBytes, fmt.Sprintf(
		"QueueBytes is %d, need at least MaxMessageBytes, %d", o.queueBytes, o.MaxMessageBytes))
	o.Require(o.names == nil || o.TLS != nil, "WithIdentity needs WithTLS")
	return errors.Join(append(o.errs, raft.ValidateCluster(o.cluster))...)
}

// WithCluster sets the cluster id.
func WithCluster(id string) Option {
	return func(o *Options) { o.cluster, o.pinned = id, true }
}

// WithTLS makes peers authenticate each other by certificates.
func WithTLS(server, client *tls.Config) Option {
	return func(o *Options) {
		o.Require(server != nil && client != nil,
			"WithTLS needs a server and a client configuration; leave the option out to go without TLS")
		// Clone is safe to call on a nil configuration.
		forServer, forClient := server.Clone(), client.Clone()
		o.TLS = func() (*tls.Config, *tls.Config, error) { return forServer, forClient, nil }
		o.files = nil
	}
}

// WithTLSFunc is like [WithTLS], but lets the certificates and root CAs change at run time.
func WithTLSFunc(current func() (server, client *tls.Config, err error)) Option {
	return func(o *Options) {
		o.Require(current != nil, "WithTLSFunc needs a function; leave the option out to go without TLS")
		o.TLS, o.files = current, nil
	}
}

// WithIdentity sets the function that maps a certificate to the IDs of the members that it identifies. By default, the
// IDs come from the certificate's URI names, "raft://<cluster>/<peer id>".
func WithIdentity(names func(tls.ConnectionState) ([]raft.PeerID, error)) Option {
	return func(o *Options) {
		o.Require(names != nil, "WithIdentity needs a function; leave the option out to use URI names")
		o.names = names
	}
}

// WithMaxConnections limits the incoming connections.
func WithMaxConnections(n int) Option {
	return func(o *Options) {
		o.Require(n > 0, "WithMaxConnections needs a positive number")
		o.MaxConnections = n
	}
}

// WithDialer sets the function that connects to peers, instead of TCP.
func WithDialer(dial func(ctx context.Context, addr string) (net.Conn, error)) Option {
	return func(o *Options) {
		o.Require(dial != nil, "WithDialer needs a function; leave the option out to dial TCP")
		o.dialer = dial
	}
}

// WithAdvertise sets the address that [Transport.Addr] returns, under which peers reach this
// process.
func WithAdvertise(addr string) Option {
	return func(o *Options) { o.advertise = addr }
}

// WithMaxMessageBytes limits one message, in both directions.
func WithMaxMessageBytes(n int) Option {
	return func(o *Options) { o.MaxMessageBytes = n }
}

// WithQueueBytes limits the size of the entries and commands that are queued for one peer.
func WithQueueBytes(n int) Option {
	return func(o *Options) { o.queueBytes = n }
}

// WithCompression compresses entries and snapshots for the peers that also have this option.
func WithCompression() Option {
	return func(o *Options) { o.compression = true }
}

// WithPlaintext allows a listener beyond loopback without TLS.
func WithPlaintext() Option {
	return func(o *Options) { o.plaintext = true }
}

// WithLogger sets the logger.
func WithLogger(l *slog.Logger) Option {
	if l == nil {
		l = slog.New(slog.DiscardHandler)
	}
	return func(o *Options) { o.Logger = l }
}

// MaxFrameBytes returns the size of the largest frame: several messages of up to frameBytes
// together, or one large message.
func MaxFrameBytes(maxMessageBytes int) int {
	return FrameHeadBytes + max(frameBytes, lengthBytes+maxMessageBytes)
}

// WithTLSFiles is [WithTLS] with PEM files.
func WithTLSFiles(certificate, key, authorities string) Option {
	return func(o *Options) {
		f := &tlsFiles{o: o, paths: [3]string{certificate, key, authorities},
			groups: map[raft.GroupID]raft.PeerID{}, ids: map[raft.PeerID]int{}}
		var err error
		if f.used, err = f.read(); err != nil {
			o.errs = append(o.errs, fmt.Errorf("%s: %w", o.name, err))
		}
		o.files = f
		o.TLS = func() (server, client *tls.Config, err error) {
			c := f.current()
			return c, c, nil
		}
	}
}

// WithListener accepts connections from l instead of opening a port.
func WithListener(l net.Listener) Option {
	return func(o *Options) {
		o.Require(l != nil, "WithListener needs a listener; leave the option out to open a TCP port")
		o.listener = l
	}
}
