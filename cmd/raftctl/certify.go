package main

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/net/certs"
)

// signer is a certificate authority with its private key.
type signer struct {
	chain certs.Chain
	key   crypto.PrivateKey
}

// loadSigner reads a CA's key and certificate from the named file. It completes the CA's chain with the intermediates
// in dir/tls.crt, if that file exists.
func loadSigner(name, dir string) (*signer, error) {
	const next = "use --authority with the file that raftctl cert authority has made, or one with " +
		"the key and the chain of your own authority"
	file, err := certs.ReadFile(name)
	if err != nil {
		return nil, cli.Failed(err, next)
	}
	pair, chain, err := certs.KeyPair(file, file)
	if err != nil {
		return nil, cli.Failed(err, next)
	}
	if chain[0].Version >= 3 && !chain[0].IsCA { // before X.509 version 3, there is no CA flag
		return nil, cli.Failed(fmt.Errorf("the certificate in %s is not that of an authority", name), next)
	}
	s := &signer{chain, pair.PrivateKey}
	if old, err := cli.CertificatesIn(filepath.Join(dir, "tls.crt")); err == nil {
		s.extend(old[1:])
	}
	return s, nil
}

// extend lengthens the signer's chain. It appends each given certificate that has signed the last one in the chain.
func (s *signer) extend(with []*x509.Certificate) {
	for _, c := range with {
		last := s.chain[len(s.chain)-1]
		if !slices.ContainsFunc(s.chain, c.Equal) && last.CheckSignatureFrom(c) == nil {
			s.chain = append(s.chain, c)
		}
	}
}

// issue creates a certificate and its private key. The returned chain includes the intermediate CAs.
func (s *signer) issue(n names, end time.Time) (certs.Chain, []byte, error) {
	template := n.template()
	template.NotAfter = end
	leaf, key, err := sign(s, template)
	chain := certs.Chain{leaf}
	for _, c := range s.chain {
		if isRoot := bytes.Equal(c.RawIssuer, c.RawSubject) && c.CheckSignatureFrom(c) == nil; !isRoot {
			chain = append(chain, c)
		}
	}
	return chain, key, err
}

// limit returns when the chain from this CA to the given roots expires. It finds that chain by verifying a throwaway
// certificate that outlives every CA.
func (s *signer) limit(n names, roots []*x509.Certificate) (time.Time, error) {
	trial, _, err := s.issue(n, time.Now().AddDate(1000, 0, 0))
	if err != nil {
		return time.Time{}, err
	}
	paths, err := trial.Verify(certs.Pool(roots), time.Now())
	if err != nil {
		return time.Time{}, err
	}
	return certs.Limit(paths).NotAfter, nil
}

// trustedIn returns the CA certificates in dir/ca.crt, and whether the signer chains to one of them. The file has
// several certificates while the CA is being rotated.
func (s *signer) trustedIn(dir string, n names) (roots certs.Chain, trusted bool, err error) {
	roots, err = cli.CertificatesIn(filepath.Join(dir, "ca.crt"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, cli.Failed(err, "copy ca.crt from another member")
	}
	_, err = s.limit(n, roots)
	return roots, !errors.Is(err, certs.ErrUntrusted), nil
}

// certify writes a new certificate and key to dir, unless peers would reject the certificate. Its expiry is capped at
// that of the CA's chain. ca.crt is written too, unless that file already trusts the CA.
func certify(dir, authority string, n names, end time.Time) error {
	s, err := loadSigner(authority, dir)
	if err != nil {
		return err
	}
	roots, trusted, err := s.trustedIn(dir, n)
	if err != nil {
		return err
	}
	var newRoots certs.Chain
	if !trusted {
		newRoots = s.chain[len(s.chain)-1:]
		roots = newRoots
	}
	limit, err := s.limit(n, roots)
	if err != nil {
		return cli.Failed(fmt.Errorf("peers would refuse a certificate from %s: %w", authority, err),
			"change the authority, see docs/SECURITY.md#certificates")
	}
	if limit.Before(end) {
		end = limit
	}
	chain, key, err := s.issue(n, end)
	if err != nil {
		return err
	}
	return install(dir, newRoots, chain, key)
}

// install writes the TLS files to dir, each atomically, because running members reload them. A member keeps its old key
// pair until the new key and certificate match.
func install(dir string, roots, chain certs.Chain, key []byte) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if roots != nil {
		if err := cli.WriteFile(filepath.Join(dir, "ca.crt"), roots.PEM()); err != nil {
			return err
		}
	}
	if err := cli.WriteFile(filepath.Join(dir, "tls.key"), key); err != nil {
		return err
	}
	if err := cli.WriteFile(filepath.Join(dir, "tls.crt"), chain.PEM()); err != nil {
		return &cli.Failure{Text: err.Error(), Changed: "maybe", Code: cli.ExitUnknown,
			Next: "repeat the command before the member restarts: tls.key is new already"}
	}
	return nil
}

// sign creates a certificate from the template c, with a new PEM-encoded key. If s is nil, the certificate is
// self-signed.
func sign(s *signer, c *x509.Certificate) (_ *x509.Certificate, key []byte, err error) {
	// A service may use the certificate for HTTPS as well, and browsers refuse Ed25519.
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	c.NotBefore = time.Now().Add(-time.Hour) // allow for clock skew
	if s == nil {
		s = &signer{certs.Chain{c}, private}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, s.chain[0], private.Public(), s.key)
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
