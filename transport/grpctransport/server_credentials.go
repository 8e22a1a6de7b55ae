package grpctransport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"

	"google.golang.org/grpc/credentials"

	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/internal/net/mesh"
)

// ServerCredentials returns the credentials for a server that is passed to [WithServer]. The server then presents the
// certificate of the transport's [WithTLSFiles], and follows its renewals. Call it once for each server, and pass the
// result to grpc.Creds as it is.
//
// Every client needs a certificate, from an authority of the members or from one in the PEM files clientAuthorities.
// The latter open only the application's services: they never make a member, whatever names their certificates have.
// Clients must support TLS 1.3.
//
// The files are read again for each connection. If one has become unreadable, the transport logs the reason, and the
// earlier authorities stay in use. If the transport lacks WithTLSFiles, the server refuses all connections, and
// [Transport.ListenerError] says so.
//
// Once a process has called ServerCredentials, each Listen with WithServer looks for them by one connection in memory. To
// other credentials, that is a client which sends nothing.
func ServerCredentials(clientAuthorities ...string) (credentials.TransportCredentials, error) {
	c := &serverCredentials{paths: slices.Clone(clientAuthorities)}
	var err error
	if c.clients, err = readAuthorities(c.paths); err != nil {
		return nil, fmt.Errorf("grpctransport: read the authorities of the clients: %w", err)
	}
	c.TransportCredentials = credentials.NewTLS(mesh.TLSSource(c.current).Server())
	hasServerCredentials.Store(true)
	return c, nil
}

// serverCredentials are made before their transport. They get it from the first [selfConn] that the server accepts.
type serverCredentials struct {
	credentials.TransportCredentials
	// paths names the files with the authorities of the application's clients.
	paths []string

	mu sync.Mutex
	// t is the transport that shares the server, and members is its TLS source. Both are nil until t has connected.
	t       *Transport
	members mesh.TLSSource
	// clients has the authorities from the last successful reading of paths.
	clients []*x509.Certificate
	// loggedError is the text of the error of the last reading of paths, or "" if it succeeded.
	loggedError string
}

var errNoTransport = errors.New("grpctransport: ServerCredentials have no certificate, because their server was " +
	"not given to Listen with WithServer and WithTLSFiles")

// ServerHandshake implements credentials.TransportCredentials.
func (c *serverCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	if self, ok := raw.(selfConn); ok {
		if err := c.attach(self.t); err != nil {
			if self.t.ListenerError() == nil {
				self.t.mesh.ListenerFailed(err)
			}
			return nil, nil, err
		}
		return nil, nil, io.EOF // gRPC takes this for a client that has left, and logs nothing
	}
	conn, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		// gRPC logs failed handshakes only at its level Info, which is off by default.
		if t := c.transport(); t != nil {
			t.mesh.CountBadConnection(raw, mesh.ExplainTLS(err))
		}
	}
	return conn, info, err
}

// Clone implements credentials.TransportCredentials. The clone belongs to the same transport.
func (c *serverCredentials) Clone() credentials.TransportCredentials { return c }

// attach makes the credentials present the certificate of t.
func (c *serverCredentials) attach(t *Transport) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.t != nil && c.t != t && c.t.mesh.Context().Err() == nil {
		return errors.New("the server's credentials belong to another transport; call ServerCredentials for each server")
	}
	members := t.mesh.ShareFiles()
	if members == nil {
		return errors.New("the server has ServerCredentials, so the transport needs WithTLSFiles")
	}
	c.t, c.members = t, members
	return nil
}

func (c *serverCredentials) transport() *Transport {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.t
}

// current is a [mesh.TLSSource]. It returns the transport's server configuration, with the clients' authorities added.
func (c *serverCredentials) current() (server, client *tls.Config, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.t == nil {
		return nil, nil, errNoTransport
	}
	if server, _, err = c.members(); err != nil {
		return nil, nil, err
	}
	c.reloadClients()
	server = server.Clone()
	server.ClientCAs = server.ClientCAs.Clone()
	for _, authority := range c.clients {
		server.ClientCAs.AddCert(authority)
	}
	return server, nil, nil
}

func (c *serverCredentials) reloadClients() {
	clients, err := readAuthorities(c.paths)
	switch {
	case err == nil:
		c.clients, c.loggedError = clients, ""
	case err.Error() != c.loggedError:
		c.loggedError = err.Error()
		c.t.o.shared.Logger.Warn("grpctransport: the clients' authorities on disk are not usable, the earlier "+
			"ones stay in use", "error", c.loggedError)
	}
}

func readAuthorities(paths []string) (all []*x509.Certificate, err error) {
	for _, path := range paths {
		file, err := certs.ReadFile(path)
		if err != nil {
			return nil, err
		}
		authorities, err := file.Certificates()
		if err != nil {
			return nil, err
		}
		all = append(all, authorities...)
	}
	return all, nil
}
