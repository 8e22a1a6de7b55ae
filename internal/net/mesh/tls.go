package mesh

import (
	"crypto/tls"
	"errors"
)

// TLSSource returns the current server and client TLS configurations. It is called for each new connection.
type TLSSource func() (server, client *tls.Config, err error)

var errNoConfig = errors.New("the function given to WithTLSFunc returned nil")

func (f TLSSource) server() (*tls.Config, error) {
	c, _, err := f()
	if c == nil && err == nil {
		err = errNoConfig
	}
	return c, err
}

// Client returns the configuration for dialing. The caller must not change it.
func (f TLSSource) Client() (*tls.Config, error) {
	_, c, err := f()
	if c == nil && err == nil {
		err = errNoConfig
	}
	// A resumed session keeps the certificates of its first handshake, so neither end would see a renewal.
	if c != nil && c.ClientSessionCache != nil {
		c = c.Clone()
		c.ClientSessionCache = nil
	}
	return c, err
}

// CallVerifiers calls the verification functions of c as crypto/tls does at the end of a handshake.
func CallVerifiers(c *tls.Config, state tls.ConnectionState) error {
	if c.VerifyPeerCertificate != nil {
		var raw [][]byte
		for _, certificate := range state.PeerCertificates {
			raw = append(raw, certificate.Raw)
		}
		if err := c.VerifyPeerCertificate(raw, state.VerifiedChains); err != nil {
			return err
		}
	}
	if c.VerifyConnection != nil {
		return c.VerifyConnection(state)
	}
	return nil
}

// Server returns a configuration that requires a certificate of each client. It offers the given protocols, if any, by
// ALPN.
func (f TLSSource) Server(protocols ...string) *tls.Config {
	return &tls.Config{
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c, err := f.server()
			if err != nil {
				return nil, err
			}
			if c.GetConfigForClient != nil {
				own, err := c.GetConfigForClient(hello)
				if err != nil {
					return nil, err
				}
				if own != nil {
					c = own
				}
			}
			c = requireCertificate(c)
			if len(protocols) > 0 {
				c.NextProtos = protocols
			}
			return c, nil
		},
	}
}

// requireCertificate returns a copy of c that requires client certificates. crypto/tls verifies them, unless the
// application has chosen to do that itself, as with SPIFFE.
func requireCertificate(c *tls.Config) *tls.Config {
	c = c.Clone()
	verifies := c.VerifyPeerCertificate != nil || c.VerifyConnection != nil
	if c.ClientAuth != tls.RequireAnyClientCert || !verifies {
		c.ClientAuth = tls.RequireAndVerifyClientCert
	}
	// Disable session resumption, which would let a client reconnect after its CA is no longer trusted.
	c.SessionTicketsDisabled = true
	return c
}
