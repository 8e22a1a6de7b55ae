package grpctransport

import (
	"crypto/tls"
	"crypto/x509"
	"net"

	"github.com/jraft-go/jraft/internal/net/mesh"
)

// nameVerifier verifies a server's certificate as crypto/tls does, but accepts it for either of two host names.
//
// gRPC overwrites tls.Config.ServerName with the dialed name, and sends that name to the server. A proxy may route by
// it, and a program may have set a ServerName that no certificate has, so the dialed name must stay valid too.
type nameVerifier struct {
	// config is the application's configuration, which has the ServerName.
	config *tls.Config
	dialed string
	// chains is set when the certificate has been verified.
	chains [][]*x509.Certificate
}

// newNameVerifier returns nil if crypto/tls can verify the connection to authority by itself.
func newNameVerifier(config *tls.Config, authority string) *nameVerifier {
	dialed, _, err := net.SplitHostPort(authority)
	if err != nil {
		dialed = authority
	}
	if config.InsecureSkipVerify || config.ServerName == "" || config.ServerName == dialed {
		return nil
	}
	return &nameVerifier{config: config, dialed: dialed}
}

// handshakeConfig returns a configuration for one handshake, in which v replaces the verification of crypto/tls.
func (v *nameVerifier) handshakeConfig() *tls.Config {
	c := v.config.Clone()
	c.InsecureSkipVerify, c.VerifyPeerCertificate, c.VerifyConnection = true, nil, v.verify
	return c
}

// verify checks the certificate, and then calls the application's own functions with the verified chains.
func (v *nameVerifier) verify(state tls.ConnectionState) (err error) {
	leaf := state.PeerCertificates[0] // crypto/tls ends a handshake in which the server has sent no certificate
	o := x509.VerifyOptions{Roots: v.config.RootCAs, Intermediates: x509.NewCertPool(), DNSName: v.config.ServerName}
	if leaf.VerifyHostname(v.dialed) == nil {
		o.DNSName = v.dialed
	}
	if v.config.Time != nil {
		o.CurrentTime = v.config.Time()
	}
	for _, c := range state.PeerCertificates[1:] {
		o.Intermediates.AddCert(c)
	}
	if v.chains, err = leaf.Verify(o); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
	}
	state.VerifiedChains = v.chains
	return mesh.CallVerifiers(v.config, state)
}
