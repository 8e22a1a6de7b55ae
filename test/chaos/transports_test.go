//go:build unix

package chaos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

const anyPort = "127.0.0.1:0"

// commonOptions are the options that both transports have.
type commonOptions[Option any] struct {
	cluster  func(string) Option
	logger   func(*slog.Logger) Option
	dialer   func(func(context.Context, string) (net.Conn, error)) Option
	listener func(net.Listener) Option
	tlsFiles func(certificate, key, authorities string) Option
	tls      func(server, client *tls.Config) Option
	tlsFunc  func(func() (server, client *tls.Config, err error)) Option
	identity func(func(tls.ConnectionState) ([]raft.PeerID, error)) Option
}

var (
	tcpOptions = commonOptions[tcptransport.Option]{
		tcptransport.WithCluster, tcptransport.WithLogger, tcptransport.WithDialer, tcptransport.WithListener,
		tcptransport.WithTLSFiles, tcptransport.WithTLS, tcptransport.WithTLSFunc, tcptransport.WithIdentity,
	}
	grpcOptions = commonOptions[grpctransport.Option]{
		grpctransport.WithCluster, grpctransport.WithLogger, grpctransport.WithDialer, grpctransport.WithListener,
		grpctransport.WithTLSFiles, grpctransport.WithTLS, grpctransport.WithTLSFunc, grpctransport.WithIdentity,
	}
)

// choose returns the address to listen on and the options, as the setup says.
func (with commonOptions[Option]) choose(s Settings, logger *slog.Logger) (addr string, options []Option, err error) {
	options = []Option{with.cluster(cluster), with.logger(logger),
		with.dialer(func(ctx context.Context, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", s.Proxies[addr])
		})}
	switch s.Setup.TLS {
	case tlsCallbacks:
		config, err := tlsConfig(s)
		if err != nil {
			return "", nil, err
		}
		options = append(options, with.tls(config, config))
	case tlsSPIFFE:
		options = append(options, with.identity(spiffeIdentity), with.tlsFunc(func() (server, client *tls.Config, err error) {
			config, err := tlsConfig(s)
			return config, config, err
		}))
	default:
		options = append(options, with.tlsFiles(s.Cert, s.Key, s.CA))
	}
	if s.Setup.Hooks != hooksOn {
		return anyPort, options, nil
	}
	l, err := net.Listen("tcp", anyPort)
	return "", append(options, with.listener(bufferingListener{l})), err
}

// listen opens the transport. If the setup has a shared server, that server also has the program's own health service.
func listen(s Settings, logger *slog.Logger, ownHealth *health.Server) (transport.Transport, error) {
	if s.Setup.Server == serverTCP {
		addr, options, err := tcpOptions.choose(s, logger)
		if err != nil {
			return nil, err
		}
		return tcptransport.Listen(addr, options...)
	}
	addr, options, err := grpcOptions.choose(s, logger)
	if err != nil {
		return nil, err
	}
	var serverOptions []grpc.ServerOption
	if s.Setup.Hooks == hooksOn {
		serverOptions = append(serverOptions, grpc.ChainStreamInterceptor(demandToken(logger)))
		options = append(options, grpctransport.WithDialOptions(
			grpc.WithChainStreamInterceptor(sendToken), grpc.WithChainUnaryInterceptor(sendTokenWithCall)))
	}
	if s.Setup.Server != serverShared {
		return grpctransport.Listen(addr, append(options, grpctransport.WithServerOptions(serverOptions...))...)
	}
	creds, err := serverCredentials(s)
	if err != nil {
		return nil, err
	}
	serverOptions = append(serverOptions, grpc.Creds(creds))
	server := grpc.NewServer(append(grpctransport.ServerOptions(grpctransport.DefaultMaxMessageBytes), serverOptions...)...)
	healthpb.RegisterHealthServer(server, ownHealth)
	return grpctransport.Listen(addr, append(options, grpctransport.WithServer(server))...)
}

func serverCredentials(s Settings) (credentials.TransportCredentials, error) {
	if s.Setup.TLS == tlsFiles {
		return grpctransport.ServerCredentials()
	}
	config, err := tlsConfig(s)
	return credentials.NewTLS(config), err
}

// tlsConfig returns a configuration for both sides, which gets the member's certificate from callbacks.
func tlsConfig(s Settings) (*tls.Config, error) {
	authority, err := os.ReadFile(s.CA)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	load := func() (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(s.Cert, s.Key)
		return &pair, err
	}
	return &tls.Config{
		RootCAs: roots, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return load() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return load() },
	}, err
}

func spiffeIdentity(state tls.ConnectionState) ([]raft.PeerID, error) {
	for _, uri := range state.PeerCertificates[0].URIs {
		if id, ok := strings.CutPrefix(uri.String(), "spiffe://"+cluster+"/"); ok {
			return []raft.PeerID{raft.PeerID(id)}, nil
		}
	}
	return nil, errors.New("the certificate has no SPIFFE ID of this cluster")
}
