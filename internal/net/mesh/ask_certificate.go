package mesh

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync"
)

// askForClientChain calls client.GetClientCertificate once, which sets t.chosen. Only crypto/tls can make a complete
// argument for that callback, so the call comes from a handshake in memory, which ends before the key is used.
func (t *Transport) askForClientChain(client *tls.Config) error {
	throwaway, err := throwawayCertificate()
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	near, far := net.Pipe()
	defer near.Close()
	wg.Go(func() {
		defer far.Close()
		config := &tls.Config{Certificates: []tls.Certificate{throwaway}, ClientAuth: tls.RequestClientCert}
		_ = tls.Server(far, config).Handshake() // the client aborts the handshake
	})
	ctx, cancel := context.WithTimeout(t.ctx, t.o.Times.Connect)
	defer cancel()
	answered := errors.New("the callback has answered")
	err = tls.Client(near, &tls.Config{
		InsecureSkipVerify: true, // the server is the goroutine above
		GetClientCertificate: func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			// Close the pipe first, because it has no buffer for the alert that follows.
			_ = near.Close()
			if _, err := client.GetClientCertificate(request); err != nil {
				return nil, err
			}
			return nil, answered
		},
	}).HandshakeContext(ctx)
	if errors.Is(err, answered) {
		return nil
	}
	return fmt.Errorf("get the certificate of this process: %w", err)
}

func throwawayCertificate() (tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := new(x509.Certificate)
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}
