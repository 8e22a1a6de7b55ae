package main

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/jraft-go/jraft/examples/counter/service"
)

// certificates are the paths of a member's and the authority's PEM files. Each file has a certificate and its key.
type certificates struct{ own, authority string }

// makeCertificates makes a certificate for a member, and the authority that signs it, unless they
// are in dir already. This is for trials on one machine, where every member can read the
// authority's key. In production no member has that key.
func makeCertificates(dir, id, addr string) (c certificates, err error) {
	c = certificates{filepath.Join(dir, url.QueryEscape(id)+".pem"),
		filepath.Join(dir, "authority.pem")}
	if _, err := os.Stat(c.own); !errors.Is(err, fs.ErrNotExist) {
		return c, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return c, err
	}
	err = issue(c.authority, nil, &x509.Certificate{
		Subject:               pkix.Name{CommonName: "authority of the counter example"},
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	})
	if err != nil {
		return c, err
	}
	authority, err := loadAuthority(c.authority)
	if err != nil {
		return c, err
	}
	member := &x509.Certificate{
		Subject:     pkix.Name{CommonName: id},
		URIs:        []*url.URL{{Scheme: "raft", Host: service.Cluster, Path: "/" + id}},
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return c, err
	}
	if ip := net.ParseIP(host); ip != nil {
		member.IPAddresses = []net.IP{ip}
	} else {
		member.DNSNames = []string{host}
	}
	return c, issue(c.own, &authority, member)
}

// loadAuthority retries for a second if the file can't be opened. Windows refuses to open the file while the member
// that has issued it removes its temporary name.
func loadAuthority(file string) (tls.Certificate, error) {
	for attempt := 1; ; attempt++ {
		authority, err := tls.LoadX509KeyPair(file, file)
		if _, unreadable := errors.AsType[*fs.PathError](err); !unreadable || attempt == 100 {
			return authority, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// issue writes a certificate and its key to a file, unless the file exists. Without a signer the
// certificate is self-signed.
func issue(file string, signer *tls.Certificate, c *x509.Certificate) error {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	c.NotBefore = time.Now().Add(-time.Hour) // allow for clock skew
	c.NotAfter = c.NotBefore.AddDate(10, 0, 0)
	parent, signing := c, crypto.PrivateKey(private)
	if signer != nil {
		parent, signing = signer.Leaf, signer.PrivateKey
	}
	signed, err := x509.CreateCertificate(rand.Reader, c, parent, public, signing)
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return err
	}
	// Members that start at the same time must end up with the same authority. So write a temporary file and link it:
	// the file appears atomically, and the first writer wins.
	f, err := os.CreateTemp(filepath.Dir(file), "new-*.pem") // readable by its owner only
	if err != nil {
		return err
	}
	defer removeTemporary(f.Name())
	err = errors.Join(
		pem.Encode(f, &pem.Block{Type: "CERTIFICATE", Bytes: signed}),
		pem.Encode(f, &pem.Block{Type: "PRIVATE KEY", Bytes: key}),
		f.Close(),
	)
	if err != nil {
		return err
	}
	if err := os.Link(f.Name(), file); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// removeTemporary removes a file that was linked into place. Windows refuses that while another member reads the link.
func removeTemporary(file string) {
	for range 100 {
		if err := os.Remove(file); err == nil || errors.Is(err, fs.ErrNotExist) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
}
