package mesh

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"slices"
	"sync"

	"github.com/jraft-go/jraft/internal/net/certs"
)

// A TLS configuration does not say which certificates peers see: callbacks may choose them, and the configuration of a
// shared server is unknown. So a transport finds out as a peer would, by a TLS handshake with its own server. The
// connection for that handshake is in memory.

// recordClientChain returns source, changed so that t.lastClientChain is the last result of GetClientCertificate.
func (t *Transport) recordClientChain(source TLSSource) TLSSource {
	return func() (server, client *tls.Config, err error) {
		server, client, err = source()
		if err != nil || client == nil || client.GetClientCertificate == nil {
			return server, client, err
		}
		get := client.GetClientCertificate
		client = client.Clone()
		client.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c, err := get(request)
			if err == nil && c != nil && len(c.Certificate) > 0 {
				t.lastClientChain.Store(new(parseChain(c)))
			}
			return c, err
		}
		return server, client, nil
	}
}

// clientChain returns the certificates with which this process dials its peers, or nil if they are not known.
func (t *Transport) clientChain(client *tls.Config) certs.Chain {
	if last := t.lastClientChain.Load(); last != nil && client.GetClientCertificate != nil {
		return *last
	}
	if len(client.Certificates) == 0 {
		return nil
	}
	return parseChain(&client.Certificates[0])
}

// parseChain returns nil if c is empty or malformed.
func parseChain(c *tls.Certificate) certs.Chain {
	chain, err := x509.ParseCertificates(slices.Concat(c.Certificate...))
	if err != nil || len(chain) == 0 {
		return nil
	}
	return chain
}

// serverChain returns the certificates that a peer would get from this process's server now, or nil if the handshake
// fails before the server has sent them. As a side effect, it updates t.lastClientChain.
func (t *Transport) serverChain(client *tls.Config) (chain certs.Chain) {
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithTimeout(t.ctx, t.o.Times.Connect)
	defer cancel()
	near, far := t.Pipe()
	defer near.Close()
	context.AfterFunc(ctx, func() { _ = near.Close() })

	host, _, _ := net.SplitHostPort(t.Addr())
	config := &tls.Config{
		ServerName:   cmp.Or(client.ServerName, host),
		Certificates: client.Certificates, GetClientCertificate: client.GetClientCertificate,
		MinVersion: client.MinVersion, MaxVersion: client.MaxVersion,
		CipherSuites: client.CipherSuites, CurvePreferences: client.CurvePreferences,
		// The server is this process, and its certificate is of interest even if it is invalid.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			chain = s.PeerCertificates
			return nil
		},
	}
	if t.o.SharedServer == nil {
		wg.Go(func() { t.answerSelf(ctx, far) })
	} else {
		config.NextProtos = []string{"h2"}
		t.o.SharedServer(ctx, far)
	}
	conn := tls.Client(near, config)
	if conn.HandshakeContext(ctx) == nil {
		// End the connection in an orderly way, so that a shared server has no failure to report. The pipe has no buffer,
		// so both sides must be able to write at once.
		wg.Go(func() { _ = conn.CloseWrite() })
		_, _ = io.Copy(io.Discard, conn)
	}
	return chain
}

// answerSelf is the server's side of the handshake in serverChain. It verifies nothing, so that the application's
// verification functions see only real peers.
func (t *Transport) answerSelf(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	forPeers := t.o.TLS.Server().GetConfigForClient
	_ = tls.Server(conn, &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := forPeers(hello)
		if err == nil {
			c.ClientAuth, c.VerifyPeerCertificate, c.VerifyConnection = tls.RequestClientCert, nil, nil
		}
		return c, err
	}}).HandshakeContext(ctx)
}

// Pipe returns both ends of a connection in memory. The server's end has the listener's address as its local and its
// remote address, because the application's callbacks may expect addresses of that type.
func (t *Transport) Pipe() (client, server net.Conn) {
	client, server = net.Pipe()
	return client, addressedConn{server, t.listening}
}

type addressedConn struct {
	net.Conn
	addr net.Addr
}

// LocalAddr implements [net.Conn].
func (c addressedConn) LocalAddr() net.Addr { return c.addr }

// RemoteAddr implements [net.Conn].
func (c addressedConn) RemoteAddr() net.Addr { return c.addr }
