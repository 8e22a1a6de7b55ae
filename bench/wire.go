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

// wire is how members of this library reach each other.
type wire struct{ tcp, tls bool }

var wires = map[string]wire{
	nameJraft: {}, nameTCP: {tcp: true}, nameTLS: {tls: true}, nameTCPTLS: {tcp: true, tls: true},
}

const anyPort = "127.0.0.1:0"

func (w wire) listen(addr, id string) (_ transport.Transport, err error) {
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

// mutualTLS makes a member's certificate. Every process derives the same key, so this has the cost
// of TLS and none of its protection.
func mutualTLS(id string) (*tls.Config, error) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	sign := func(c, by *x509.Certificate) (*x509.Certificate, error) {
		c.NotBefore, c.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
		der, err := x509.CreateCertificate(rand.Reader, c, by, key.Public(), key)
		if err != nil {
			return nil, err
		}
		return x509.ParseCertificate(der)
	}
	authority := &x509.Certificate{
		Subject: pkix.Name{CommonName: benchCluster}, IsCA: true, BasicConstraintsValid: true,
	}
	authority, err := sign(authority, authority)
	if err != nil {
		return nil, err
	}
	leaf, err := sign(&x509.Certificate{
		Subject: pkix.Name{CommonName: id}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		URIs: []*url.URL{{Scheme: "raft", Host: benchCluster, Path: "/" + id}},
	}, authority)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AddCert(authority)
	return &tls.Config{RootCAs: roots, ClientCAs: roots, Certificates: []tls.Certificate{
		{Certificate: [][]byte{leaf.Raw}, PrivateKey: key, Leaf: leaf},
	}}, nil
}
