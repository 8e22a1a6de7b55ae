package main

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"net/url"
	"time"

	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/grpctransport"
)

// wire selects the transport between jraft members: plain TCP or gRPC, optionally with TLS or compression.
type wire struct{ tcp, tls, deflate bool }

// suffixDeflate is appended to an implementation's name to enable network compression, as in "jraft-tcp-deflate".
const suffixDeflate = "-deflate"

var wires = map[string]wire{
	nameJraft: {}, nameTCP: {tcp: true}, nameTLS: {tls: true}, nameTCPTLS: {tcp: true, tls: true},
	nameJraft + suffixDeflate: {deflate: true}, nameTCP + suffixDeflate: {tcp: true, deflate: true},
}

const anyPort = "127.0.0.1:0"

func (w wire) listen(addr, id string) (_ transport.Transport, err error) {
	if w.deflate {
		return w.listenDeflate(addr)
	}
	var config *tls.Config
	if w.tls {
		if config, err = mutualTLS(id); err != nil {
			return nil, err
		}
	}
	if w.tcp {
		return listenTCP(addr, config)
	}
	opts := []grpctransport.Option{grpctransport.WithCluster(benchCluster)}
	if config != nil {
		opts = append(opts, grpctransport.WithTLS(config, config))
	}
	return grpctransport.Listen(addr, opts...)
}

// tlsKey is the fixed key of every certificate. The benchmark needs only the cost of TLS, not its protection.
var tlsKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

// certify creates a member's certificate, and the CA certificate that signs it.
func certify(id string) (leaf, authority *x509.Certificate, err error) {
	sign := func(c, by *x509.Certificate) (*x509.Certificate, error) {
		c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, c, by, tlsKey.Public(), tlsKey)
		if err != nil {
			return nil, err
		}
		return x509.ParseCertificate(der)
	}
	authority = &x509.Certificate{
		Subject: pkix.Name{CommonName: benchCluster}, IsCA: true, BasicConstraintsValid: true,
	}
	if authority, err = sign(authority, authority); err != nil {
		return nil, nil, err
	}
	leaf, err = sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: id}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		URIs: []*url.URL{{Scheme: "raft", Host: benchCluster, Path: "/" + id}},
	}, authority)
	return leaf, authority, err
}

func mutualTLS(id string) (*tls.Config, error) {
	leaf, authority, err := certify(id)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority)
	return &tls.Config{RootCAs: roots, ClientCAs: roots, Certificates: []tls.Certificate{
		{Certificate: [][]byte{leaf.Raw}, PrivateKey: tlsKey, Leaf: leaf},
	}}, nil
}

// clientTLS returns a TLS configuration that trusts the members' CA, and presents no client certificate.
func clientTLS() (*tls.Config, error) {
	config, err := mutualTLS(clientsID)
	if err != nil {
		return nil, err
	}
	return &tls.Config{RootCAs: config.RootCAs}, nil
}
