package pki

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/advice"
	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/internal/vfs"
)

const certificateFile, keyFile, authoritiesFile = "tls.crt", "tls.key", "ca.crt"

// MutualTLS returns the configuration for a client of your service, or for a port of that service that Raft does not share.
// It presents the certificate in dir, and requires one from the other side that an authority in the file trust has signed.
//
// Each handshake reads the certificate again, so a renewal needs no restart. The file trust is read only once.
// Give a member's transport its files with WithTLSFiles instead.
func MutualTLS(dir, trust string) (*tls.Config, error) {
	roots, err := certificatesIn(trust)
	if err != nil {
		return nil, err
	}
	load := func() (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, certificateFile), filepath.Join(dir, keyFile))
		return &pair, err
	}
	if _, err := load(); err != nil {
		return nil, err
	}
	return &tls.Config{
		RootCAs: certs.Pool(roots), ClientCAs: certs.Pool(roots), ClientAuth: tls.RequireAndVerifyClientCert,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return load() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return load() },
	}, nil
}

func certificatesIn(name string) ([]*x509.Certificate, error) {
	file, err := certs.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return file.Certificates()
}

// install writes the TLS files to dir, each atomically, because running members reload them. A member keeps its old key
// pair until the new key and certificate match. ca.crt stays as it is if roots is nil.
func install(dir string, roots, chain certs.Chain, key []byte) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	temporary, err := vfs.NewTempDir(dir)
	if err != nil {
		return err
	}
	defer temporary.Remove()
	type file struct {
		name string
		text []byte
	}
	files := []file{{authoritiesFile, roots.PEM()}, {keyFile, key}, {certificateFile, chain.PEM()}}
	if roots == nil {
		files = files[1:]
	}
	// Write all files before the first is replaced, so that a full disk leaves the old ones.
	for _, f := range files {
		if err := createFile(filepath.Join(temporary.Path, f.name), f.text); err != nil {
			return err
		}
	}
	for _, f := range files {
		if err := os.Rename(filepath.Join(temporary.Path, f.name), filepath.Join(dir, f.name)); err != nil {
			return advice.Add(err, "Repeat this before the member restarts, because tls.key may be new already")
		}
	}
	return vfs.OS().SyncDir(dir)
}

// createFile durably writes a new file that only its owner can read.
func createFile(name string, text []byte) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(name))
	}
	return vfs.OS().SyncDir(filepath.Dir(name))
}
