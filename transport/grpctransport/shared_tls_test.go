package grpctransport

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/internal/net/mesh"
	"github.com/jraft-go/jraft/internal/net/mesh/meshtest"
	"github.com/jraft-go/jraft/raft"
)

const year = 365 * certstest.Day

// tlsDir is a directory with the files of "raftctl cert member", and with clients.crt.
type tlsDir string

func newTLSDir(t *testing.T, own, authority *certstest.Cert) tlsDir {
	d := tlsDir(t.TempDir())
	d.write(t, "ca.crt", authority.PEM)
	d.renew(t, own)
	return d
}

func (d tlsDir) path(name string) string { return filepath.Join(string(d), name) }

func (d tlsDir) write(t *testing.T, name, text string) {
	meshtest.ReplaceFile(t, d.path(name), text)
}

func (d tlsDir) renew(t *testing.T, own *certstest.Cert) {
	d.write(t, "tls.crt", own.PEM)
	d.write(t, "tls.key", own.KeyPEM)
}

func (d tlsDir) option() Option {
	return WithTLSFiles(d.path("tls.crt"), d.path("tls.key"), d.path("ca.crt"))
}

func keyPair(t *testing.T, c *certstest.Cert) *tls.Certificate {
	pair, err := tls.X509KeyPair([]byte(c.PEM), []byte(c.KeyPEM))
	require.NoError(t, err)
	return &pair
}

func poolOf(authorities ...*certstest.Cert) *x509.CertPool {
	var all []*x509.Certificate
	for _, a := range authorities {
		all = append(all, a.Certificate)
	}
	return certs.Pool(all)
}

// configOf returns a configuration for both sides of mutual TLS.
func configOf(t *testing.T, own *certstest.Cert, trusted ...*certstest.Cert) *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{*keyPair(t, own)}, RootCAs: poolOf(trusted...),
		ClientCAs: poolOf(trusted...), ClientAuth: tls.RequireAndVerifyClientCert}
}

func withEchoServer(t *testing.T, creds credentials.TransportCredentials) Option {
	s := applicationServer(t, grpc.Creds(creds))
	s.RegisterService(&echo, nil)
	return WithServer(s)
}

func mustServerCredentials(t *testing.T, clientAuthorities ...string) credentials.TransportCredentials {
	creds, err := ServerCredentials(clientAuthorities...)
	require.NoError(t, err)
	return creds
}

// callEcho calls the application's service over a new connection, and returns the server's certificate.
func callEcho(t *testing.T, addr string, client *tls.Config) (*x509.Certificate, error) {
	cc, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(credentials.NewTLS(client)))
	require.NoError(t, err)
	defer cc.Close()
	var p grpcpeer.Peer
	err = cc.Invoke(t.Context(), "/test.Echo/Name", new(healthpb.HealthCheckRequest), new(healthpb.HealthCheckRequest),
		grpc.Peer(&p))
	if err != nil {
		return nil, err
	}
	return p.AuthInfo.(credentials.TLSInfo).State.PeerCertificates[0], nil
}

func checksOften(o *options) { o.shared.Times.Certificate = 10 * time.Millisecond }

func expiresSoon(c *x509.Certificate) { c.NotAfter = time.Now().Add(10 * time.Minute) }

func TestClientsAuthorityMakesNoMembers(t *testing.T) {
	members, clients := certstest.Authority(t, nil, year), certstest.Authority(t, nil, year)
	own := certstest.Member(t, members, "B")
	dir := newTLSDir(t, own, members)
	dir.write(t, "clients.crt", clients.PEM)
	trustsBoth := credentials.NewTLS(configOf(t, own, members, clients))
	config, pair := configOf(t, own, members), keyPair(t, own)
	callback := &tls.Config{RootCAs: poolOf(members),
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return pair, nil }}
	expired := configOf(t, certstest.Member(t, members, "B", func(c *x509.Certificate) {
		c.NotAfter = time.Now().Add(-time.Minute)
	}), members)
	for name, c := range map[string]struct {
		creds credentials.TransportCredentials
		tls   Option
	}{
		"ServerCredentials":      {mustServerCredentials(t, dir.path("clients.crt")), dir.option()},
		"files":                  {trustsBoth, dir.option()},
		"WithTLS":                {trustsBoth, WithTLS(config, config)},
		"only RootCAs":           {trustsBoth, WithTLS(&tls.Config{}, config)},
		"callback":               {trustsBoth, WithTLS(&tls.Config{}, callback)},
		"no server config":       {trustsBoth, WithTLSFunc(func() (_, _ *tls.Config, _ error) { return nil, config, nil })},
		"own certificate is old": {trustsBoth, WithTLS(expired, expired)},
	} {
		t.Run(name, func(t *testing.T) {
			b := open(t, local, withEchoServer(t, c.creds), c.tls)
			in := meshtest.Member(t, b, "c", "B")
			meshtest.Serving(t, b, meshtest.ChunkOf(1))
			ofClient := configOf(t, certstest.Member(t, clients, "A"), members)

			_, err := callEcho(t, b.Addr(), ofClient)
			require.NoError(t, err, "the application's service is open to the client")
			require.Equal(t, codes.PermissionDenied, status.Code(checkHealth(t, b.Addr(), ofClient)))
			client := open(t, local, WithCluster("c"), WithTLS(ofClient, ofClient))
			_, err = meshtest.Fetch(client, b.Addr())
			require.ErrorIs(t, err, mesh.ErrIdentity)
			require.ErrorContains(t, err, "the members' authorities")
			meshtest.Until(t, func() bool {
				client.Send(b.Addr(), meshtest.Heartbeat(1))
				return client.Stats().Peers[b.Addr()].Failures > 0
			}, "the stream is refused")
			require.Empty(t, in.Messages())

			ofMember := configOf(t, certstest.Member(t, members, "A"), members)
			meshtest.Arrives(t, open(t, local, WithCluster("c"), WithTLS(ofMember, ofMember)), b.Addr(), in)
		})
	}
}

// The members' client certificates come from an authority that only the application's server knows.
func TestAuthorityThatOnlyTheServerKnowsMakesNoMembers(t *testing.T) {
	ofServers, ofMembers := certstest.Authority(t, nil, year), certstest.Authority(t, nil, year)
	asServer := configOf(t, certstest.Member(t, ofServers, "B"), ofMembers)
	asClient := configOf(t, certstest.Member(t, ofMembers, "B"), ofServers)
	systemRoots := &tls.Config{Certificates: asClient.Certificates}
	callback := &tls.Config{RootCAs: asClient.RootCAs,
		GetClientCertificate: func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &asClient.Certificates[0], request.Context().Err()
		}}
	for name, option := range map[string]Option{
		"callback":  WithTLS(callback, callback),
		"unrelated": WithTLS(asClient, asClient),
		"none":      WithTLS(systemRoots, systemRoots),
	} {
		t.Run(name, func(t *testing.T) {
			b := open(t, local, withEchoServer(t, credentials.NewTLS(asServer)), option)
			meshtest.Member(t, b, "c", "B")
			ofA := configOf(t, certstest.Member(t, ofMembers, "A"), ofServers)

			_, err := meshtest.Fetch(open(t, local, WithCluster("c"), WithTLS(ofA, ofA)), b.Addr())

			require.ErrorIs(t, err, mesh.ErrIdentity)
			require.ErrorContains(t, err, "ClientCAs")
		})
	}
	t.Run("until the transport gets it", func(t *testing.T) {
		b := open(t, local, withEchoServer(t, credentials.NewTLS(asServer)), WithTLS(asServer, asClient))
		ofA := configOf(t, certstest.Member(t, ofMembers, "A"), ofServers)
		meshtest.Arrives(t, open(t, local, WithCluster("c"), WithTLS(ofA, ofA)), b.Addr(), meshtest.Member(t, b, "c", "B"))
	})
}

// The members change their authority. The pools that the transport was given still have only the old one.
func TestAuthorityThatOnlyCallbacksKnow(t *testing.T) {
	old, next, clients := certstest.Authority(t, nil, year), certstest.Authority(t, nil, year), certstest.Authority(t, nil, year)
	own := certstest.Member(t, old, "B")
	server := configOf(t, own, old)
	server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) { return configOf(t, own, old, next, clients), nil }
	verify := func(leaf *x509.Certificate, host string) error {
		_, err := leaf.Verify(x509.VerifyOptions{Roots: poolOf(old, next), DNSName: host})
		return err
	}
	byURI := WithIdentity(func(s tls.ConnectionState) ([]raft.PeerID, error) {
		return []raft.PeerID{raft.PeerID(s.PeerCertificates[0].URIs[0].Path[1:])}, nil
	})
	for name, c := range map[string]struct {
		change    func(*tls.Config)
		knowsNext bool
	}{
		"VerifyConnection": {func(c *tls.Config) {
			c.VerifyConnection = func(s tls.ConnectionState) error { return verify(s.PeerCertificates[0], s.ServerName) }
		}, true},
		"VerifyPeerCertificate": {func(c *tls.Config) {
			c.VerifyPeerCertificate = func(raw [][]byte, _ [][]*x509.Certificate) error {
				leaf, _ := x509.ParseCertificate(raw[0])
				return verify(leaf, "")
			}
		}, true},
		"a function that knows only the authority of the servers": {func(c *tls.Config) {
			c.VerifyConnection = func(s tls.ConnectionState) error {
				_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: poolOf(next, clients)})
				return err
			}
		}, false},
		"no function": {func(*tls.Config) {}, false},
		"a function that only adds a check": {func(c *tls.Config) {
			c.InsecureSkipVerify, c.VerifyConnection = false, func(tls.ConnectionState) error { return nil }
		}, false},
		"a function that verifies no authority": {func(c *tls.Config) {
			c.VerifyConnection = func(s tls.ConnectionState) error { return s.PeerCertificates[0].VerifyHostname(s.ServerName) }
		}, false},
		"a function that panics": {func(c *tls.Config) { c.VerifyConnection = func(tls.ConnectionState) error { panic("odd") } }, false},
	} {
		t.Run(name, func(t *testing.T) {
			client := configOf(t, own, old)
			client.InsecureSkipVerify = true
			c.change(client)
			b := open(t, local, withEchoServer(t, credentials.NewTLS(server)), WithTLS(server, client), byURI)
			meshtest.Member(t, b, "c", "B")
			meshtest.Serving(t, b, meshtest.ChunkOf(1))
			fetchAs := func(authority *certstest.Cert) error {
				config := configOf(t, certstest.Member(t, authority, "A", forHost("*.raft.internal")), old)
				_, err := meshtest.Fetch(open(t, local, WithCluster("c"), WithTLS(config, config)), b.Addr())
				return err
			}

			require.Equal(t, c.knowsNext, fetchAs(next) == nil)
			require.ErrorContains(t, fetchAs(clients), "the members' authorities")
		})
	}
}

// A resumed session would keep the first certificates, and the server's own credentials may allow resumption.
func TestSessionsAreNotResumed(t *testing.T) {
	members := certstest.Authority(t, nil, year)
	ofA, ofB := configOf(t, certstest.Member(t, members, "A"), members), configOf(t, certstest.Member(t, members, "B"), members)
	ofA.ClientSessionCache = tls.NewLRUClientSessionCache(0)
	ofB.VerifyConnection = func(s tls.ConnectionState) error {
		assert.False(t, s.DidResume)
		return nil
	}
	b := open(t, local, withEchoServer(t, credentials.NewTLS(ofB)), WithTLS(ofB, ofB))
	meshtest.Member(t, b, "c", "B")
	meshtest.Serving(t, b, meshtest.ChunkOf(1))

	for range 2 {
		_, err := meshtest.Fetch(open(t, local, WithCluster("c"), WithTLS(ofA, ofA)), b.Addr())
		require.NoError(t, err)
	}
}

func TestConnectionToASharedServerOutlastsItsAuthority(t *testing.T) {
	old, later := certstest.Authority(t, nil, year), certstest.Authority(t, nil, year)
	own := certstest.Member(t, later, "B")
	var current atomic.Pointer[tls.Config]
	current.Store(configOf(t, own, old, later))
	b := open(t, local, withEchoServer(t, credentials.NewTLS(current.Load())),
		WithTLSFunc(func() (_, _ *tls.Config, _ error) { return current.Load(), current.Load(), nil }))
	meshtest.Member(t, b, "c", "B")
	meshtest.Serving(t, b, meshtest.ChunkOf(1))
	ofA := configOf(t, certstest.Member(t, old, "A"), old, later)
	a := open(t, local, WithCluster("c"), WithTLS(ofA, ofA))
	_, err := meshtest.Fetch(a, b.Addr())
	require.NoError(t, err)

	current.Store(configOf(t, own, later))

	_, err = meshtest.Fetch(a, b.Addr())
	require.NoError(t, err, "an existing connection is not verified again")
	_, err = meshtest.Fetch(open(t, local, WithCluster("c"), WithTLS(ofA, ofA)), b.Addr())
	require.ErrorContains(t, err, "the members' authorities", "a new connection with the same certificate")
}

func TestServerCredentialsAlwaysEnforceTheAuthorities(t *testing.T) {
	members, clients := certstest.Authority(t, nil, year), certstest.Authority(t, nil, year)
	dir := newTLSDir(t, certstest.Member(t, clients, "B"), members)
	dir.write(t, "clients.crt", clients.PEM)
	b := open(t, local, withEchoServer(t, mustServerCredentials(t, dir.path("clients.crt"))), dir.option())
	meshtest.Serving(t, b, meshtest.ChunkOf(1))
	ofClient := configOf(t, certstest.Member(t, clients, "A"), clients)

	_, err := meshtest.Fetch(open(t, local, WithCluster("c"), WithTLS(ofClient, ofClient)), b.Addr())

	require.ErrorContains(t, err, "the members' authorities")
}

func TestServerCredentialsFollowTheFiles(t *testing.T) {
	members, clients, later := certstest.Authority(t, nil, year), certstest.Authority(t, nil, year), certstest.Authority(t, nil, year)
	old := certstest.Member(t, members, "B", expiresSoon)
	dir := newTLSDir(t, old, members)
	dir.write(t, "clients.crt", clients.PEM)
	var logs meshtest.Log
	b := openWith(t, checksOften, withEchoServer(t, mustServerCredentials(t, dir.path("clients.crt"))), dir.option(),
		WithLogger(logs.Logger()))
	meshtest.Member(t, b, "c", "B")
	first, second := configOf(t, certstest.Member(t, clients, "x"), members), configOf(t, certstest.Member(t, later, "x"), members)
	requirePresents := func(want *certstest.Cert, client *tls.Config) {
		t.Helper()
		got, err := callEcho(t, b.Addr(), client)
		require.NoError(t, err)
		require.True(t, got.Equal(want.Certificate))
	}
	meshtest.Until(t, func() bool { return b.CertificateExpires().Equal(old.NotAfter) }, "the transport warns")

	dir.renew(t, certstest.Member(t, members, "A"))
	requirePresents(old, first)
	renewed := certstest.Member(t, members, "B")
	dir.renew(t, renewed)
	requirePresents(renewed, first)
	meshtest.Until(t, func() bool { return b.CertificateExpires().IsZero() }, "the warning ends")
	require.Zero(t, b.Stats().BadConnections, "the transport's own connections are not counted")

	dir.write(t, "clients.crt", later.PEM[:100])
	requirePresents(renewed, first)
	requirePresents(renewed, first)
	require.Equal(t, 1, logs.Count("the clients' authorities on disk are not usable"))
	dir.write(t, "clients.crt", later.PEM)
	requirePresents(renewed, second)
	_, err := callEcho(t, b.Addr(), first)
	require.Equal(t, codes.Unavailable, status.Code(err))
	_, err = callEcho(t, b.Addr(), &tls.Config{RootCAs: poolOf(members)})
	require.Equal(t, codes.Unavailable, status.Code(err), "a client needs a certificate")
	meshtest.Until(t, func() bool { return b.Stats().BadConnections >= 2 }, "both clients are counted")
}

func TestWarningFollowsTheCertificateOfASharedServer(t *testing.T) {
	members := certstest.Authority(t, nil, year)
	old, renewed := certstest.Member(t, members, "B", expiresSoon), certstest.Member(t, members, "B")
	var presented atomic.Pointer[tls.Certificate]
	presented.Store(keyPair(t, old))
	config := &tls.Config{ClientCAs: poolOf(members), ClientAuth: tls.RequireAndVerifyClientCert,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return presented.Load(), nil }}
	var logs meshtest.Log

	b := openWith(t, checksOften, withEchoServer(t, credentials.NewTLS(config)), newTLSDir(t, renewed, members).option(),
		WithLogger(logs.Logger()))
	ofA := configOf(t, certstest.Member(t, members, "A"), members)

	meshtest.Arrives(t, open(t, local, WithCluster("c"), WithTLS(ofA, ofA)), b.Addr(), meshtest.Member(t, b, "c", "B"))

	meshtest.Until(t, func() bool { return b.CertificateExpires().Equal(old.NotAfter) }, "the transport warns")
	require.Equal(t, 1, logs.Count("the certificate of the server given to WithServer expires soon"))
	presented.Store(keyPair(t, renewed))
	meshtest.Until(t, func() bool { return b.CertificateExpires().IsZero() }, "the warning ends")
}

// socketCredentials need the connections of a TCP listener, as those that read a socket's options do.
type socketCredentials struct {
	credentials.TransportCredentials
	t *testing.T
}

func (c socketCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	assert.IsType(c.t, new(net.TCPConn), raw)
	return c.TransportCredentials.ServerHandshake(raw)
}

func TestOwnCredentialsSeeOnlyRealConnections(t *testing.T) {
	if hasServerCredentials.Swap(false) {
		defer hasServerCredentials.Store(true)
	}
	members := certstest.Authority(t, nil, year)
	ofA, ofB := configOf(t, certstest.Member(t, members, "A"), members), configOf(t, certstest.Member(t, members, "B"), members)

	b := openWith(t, checksOften, withEchoServer(t, socketCredentials{credentials.NewTLS(ofB), t}), WithTLS(ofB, ofB))

	meshtest.Arrives(t, open(t, local, WithCluster("c"), WithTLS(ofA, ofA)), b.Addr(), meshtest.Member(t, b, "c", "B"))
}

func TestMisusedServerCredentials(t *testing.T) {
	members := certstest.Authority(t, nil, year)
	dir := newTLSDir(t, certstest.Member(t, members, "B"), members)
	for _, name := range []string{"missing.crt", "tls.key"} {
		_, err := ServerCredentials(dir.path(name))
		require.ErrorContains(t, err, name)
	}
	requireFails := func(tr *Transport, problem string) {
		t.Helper()
		meshtest.Until(t, func() bool { return tr.ListenerError() != nil }, problem)
		require.ErrorContains(t, tr.ListenerError(), problem)
	}
	client := configOf(t, certstest.Member(t, members, "A"), members)

	plain := open(t, local, withEchoServer(t, mustServerCredentials(t)))
	requireFails(plain, "needs WithTLSFiles")
	_, err := callEcho(t, plain.Addr(), client)
	require.Equal(t, codes.Unavailable, status.Code(err))

	creds := mustServerCredentials(t)
	first := open(t, local, withEchoServer(t, creds), dir.option())
	_, err = callEcho(t, first.Addr(), client)
	require.NoError(t, err)
	requireFails(open(t, local, withEchoServer(t, creds), dir.option()), "belong to another transport")
}
