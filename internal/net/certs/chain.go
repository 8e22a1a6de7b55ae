// Package certs reads the certificates of members, and checks them as a peer would. The transports and raftctl both
// use it, so raftctl never writes a certificate that a member rejects.
package certs

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"
)

// Chain is a certificate, followed by the authorities that signed it. It is never empty.
type Chain []*x509.Certificate

// PEM returns the chain as the text of a file.
func (c Chain) PEM() (text []byte) {
	for _, link := range c {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: link.Raw})...)
	}
	return text
}

// Pool returns a pool of the certificates.
func Pool(all []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range all {
		pool.AddCert(c)
	}
	return pool
}

// ErrUntrusted means that a chain leads to none of the trusted authorities.
var ErrUntrusted = errors.New("the certificate is not signed by a trusted authority, or an " +
	"intermediate certificate is missing after it")

// Verify checks that a peer that trusts roots would accept the chain, both as a server certificate and as a client
// certificate. It returns the verified paths to the roots. Error texts don't contain the current time, so a caller
// can compare them to avoid logging the same error twice.
func (c Chain) Verify(roots *x509.CertPool, now time.Time) ([][]*x509.Certificate, error) {
	// Verify each usage separately, because one call with both would accept a certificate that has only one of them.
	if _, err := c.paths(roots, now, x509.ExtKeyUsageServerAuth); err != nil {
		return nil, c.explain(err, now, "serverAuth")
	}
	paths, err := c.paths(roots, now, x509.ExtKeyUsageClientAuth)
	if err != nil {
		return nil, c.explain(err, now, "clientAuth")
	}
	if len(c[0].DNSNames)+len(c[0].IPAddresses) == 0 {
		return nil, errors.New("the certificate has no host among its subject alternative names")
	}
	return paths, nil
}

// Paths returns the verified paths from the chain to the roots, whatever usages its certificates allow.
func (c Chain) Paths(roots *x509.CertPool, now time.Time) ([][]*x509.Certificate, error) {
	return c.paths(roots, now, x509.ExtKeyUsageAny)
}

func (c Chain) paths(
	roots *x509.CertPool, now time.Time, usage x509.ExtKeyUsage,
) ([][]*x509.Certificate, error) {
	return c[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: Pool(c[1:]), CurrentTime: now,
		KeyUsages: []x509.ExtKeyUsage{usage}})
}

func (c Chain) explain(err error, now time.Time, usage string) error {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return ErrUntrusted
	}
	invalid, _ := errors.AsType[x509.CertificateInvalidError](err)
	switch invalid.Reason {
	case x509.IncompatibleUsage:
		return fmt.Errorf("the certificate or its authority lacks the extended key usage %s: each "+
			"member is both server and client", usage)
	case x509.Expired:
		which := "the certificate"
		if !invalid.Cert.Equal(c[0]) {
			which = fmt.Sprintf("the authority %q", invalid.Cert.Subject)
		}
		if now.Before(invalid.Cert.NotBefore) {
			return fmt.Errorf("%s is not valid before %v", which, invalid.Cert.NotBefore)
		}
		return fmt.Errorf("%s has expired: it was valid until %v", which, invalid.Cert.NotAfter)
	}
	return err
}

// Limit returns the certificate that determines when the chain expires. It may be one of the roots, and may have
// expired already.
func (c Chain) Limit(roots *x509.CertPool, now time.Time) *x509.Certificate {
	paths, err := c.Paths(roots, now)
	if err == nil {
		return Limit(paths)
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && now.After(e.Cert.NotAfter) {
		return e.Cert
	}
	return Limit([][]*x509.Certificate{c})
}

// Limit returns the certificate that determines when a set of verification paths expires. It picks the path that stays
// valid longest, and returns that path's first certificate to expire. In a tie it prefers the CA, because renewing only
// the leaf would not help.
func Limit(paths [][]*x509.Certificate) (limit *x509.Certificate) {
	for _, path := range paths {
		first := path[0]
		for _, c := range path {
			if !c.NotAfter.After(first.NotAfter) {
				first = c
			}
		}
		if limit == nil || first.NotAfter.After(limit.NotAfter) {
			limit = first
		}
	}
	return limit
}
