// Package pki creates and renews the certificates with which members and their clients use mutual TLS. It writes the same
// files as raftctl cert, which is built on it.
//
// Make one [Authority] for the members of a cluster, and keep its file away from them, because whoever has that file can
// pass for any member. Clients get their certificates from a second authority, so that none of them can act as a member.
package pki

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/net/certs"
)

// Authority is a certificate authority with its private key. It may be used concurrently, for different directories.
type Authority struct {
	file  string
	chain certs.Chain
	key   crypto.PrivateKey
}

// CreateAuthority creates an authority for ten years, and writes its certificate and key to a new file that only its owner
// can read. If the file exists, the error wraps [io/fs.ErrExist].
func CreateAuthority(file string) (*Authority, error) {
	certificate, key, err := sign(nil, &x509.Certificate{
		Subject: pkix.Name{CommonName: "raft"}, KeyUsage: x509.KeyUsageCertSign,
		BasicConstraintsValid: true, IsCA: true, NotAfter: time.Now().AddDate(10, 0, 0),
	})
	if err != nil {
		return nil, err
	}
	if err := createFile(file, append(certs.Chain{certificate}.PEM(), key...)); err != nil {
		return nil, err
	}
	return LoadAuthority(file)
}

// LoadAuthority reads the file of [CreateAuthority], or a PEM file with the key, the certificate and the chain of an
// authority of your own.
func LoadAuthority(file string) (*Authority, error) {
	text, err := certs.ReadFile(file)
	if err != nil {
		return nil, err
	}
	pair, chain, err := certs.KeyPair(text, text)
	if err != nil {
		return nil, err
	}
	if chain[0].Version >= 3 && !chain[0].IsCA { // before X.509 version 3, there is no CA flag
		return nil, fmt.Errorf("the certificate in %s is not that of an authority", file)
	}
	return &Authority{file, chain, pair.PrivateKey}, nil
}

// extended returns the authority with a longer chain. It appends each given certificate that has signed the last one.
func (a *Authority) extended(with []*x509.Certificate) *Authority {
	chain := slices.Clone(a.chain)
	for _, c := range with {
		if !slices.ContainsFunc(chain, c.Equal) && chain[len(chain)-1].CheckSignatureFrom(c) == nil {
			chain = append(chain, c)
		}
	}
	return &Authority{a.file, chain, a.key}
}

// certify creates a certificate and its private key. The returned chain includes the intermediate CAs.
func (a *Authority) certify(n Names, end time.Time) (certs.Chain, []byte, error) {
	template := n.template()
	template.NotAfter = end
	leaf, key, err := sign(a, template)
	chain := certs.Chain{leaf}
	for _, c := range a.chain {
		if isRoot := bytes.Equal(c.RawIssuer, c.RawSubject) && c.CheckSignatureFrom(c) == nil; !isRoot {
			chain = append(chain, c)
		}
	}
	return chain, key, err
}

// limit returns when the chain from this CA to the given roots expires. It finds that chain by verifying a throwaway
// certificate that outlives every CA.
func (a *Authority) limit(n Names, roots []*x509.Certificate) (time.Time, error) {
	trial, _, err := a.certify(n, time.Now().AddDate(1000, 0, 0))
	if err != nil {
		return time.Time{}, err
	}
	paths, err := trial.Verify(certs.Pool(roots), time.Now())
	if err != nil {
		return time.Time{}, err
	}
	return certs.Limit(paths).NotAfter, nil
}

// chainsTo reports whether one of the roots vouches for the authority.
func (a *Authority) chainsTo(roots []*x509.Certificate, n Names) bool {
	_, err := a.limit(n, roots)
	return len(roots) > 0 && !errors.Is(err, certs.ErrUntrusted)
}

// sign creates a certificate from the template c, with a new PEM-encoded key. If a is nil, the certificate is
// self-signed.
func sign(a *Authority, c *x509.Certificate) (_ *x509.Certificate, key []byte, err error) {
	// A service may use the certificate for HTTPS as well, and browsers refuse Ed25519.
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	c.NotBefore = time.Now().Add(-time.Hour) // allow for clock skew
	if a == nil {
		a = &Authority{chain: certs.Chain{c}, key: private}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, a.chain[0], private.Public(), a.key)
	if err != nil {
		return nil, nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, nil, err
	}
	signed, err := x509.ParseCertificate(der)
	return signed, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), err
}
