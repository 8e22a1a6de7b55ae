package mesh

import (
	"crypto/x509"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/net/certs"
)

// CertificateExpires implements [transport.Diagnoser]. It considers only the certificates in tls.Config.Certificates,
// not those that GetCertificate would return.
func (t *Transport) CertificateExpires() time.Time {
	if at := t.expires.Load(); at != 0 {
		return time.Unix(at, 0)
	}
	return time.Time{}
}

// watchCertificate logs a warning when the certificate of this process, or an authority in its chain, is about to
// expire, and again when it has expired. There is no other advance sign, since connections work until the last
// moment.
func (t *Transport) watchCertificate() {
	for told := ""; ; {
		problem, expires := "", int64(0)
		if chain, roots := ownChain(t.o.TLS); chain != nil {
			limit := chain.Limit(roots, time.Now())
			problem = expiryProblem(chain[0], limit)
			if problem != "" {
				expires = limit.NotAfter.Unix()
			}
			if problem != told && problem != "" {
				t.o.Logger.Warn(t.o.name+": "+problem, "expires", limit.NotAfter,
					"subject", limit.Subject.String())
			}
		}
		told = problem
		t.expires.Store(expires)
		pause := t.o.Times.Certificate
		// Check an expiring certificate more often, so that the warning clears soon after it is renewed.
		if problem != "" {
			pause = min(pause, t.o.Times.Renewal)
		}
		select {
		case <-t.ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// expiryProblem returns a warning once a certificate is in the last quarter of its validity, and "" before. Pass this
// process's leaf certificate, and the certificate in its chain that expires first.
func expiryProblem(own, limit *x509.Certificate) string {
	which := "the certificate of this process"
	if !limit.Equal(own) {
		which = "an authority of " + which
	}
	switch left := time.Until(limit.NotAfter); {
	case left <= 0:
		return which + " has expired, so peers refuse it: renew it"
	case left <= limit.NotAfter.Sub(limit.NotBefore)/4:
		return which + " expires soon: renew it"
	}
	return ""
}

// ownChain returns the certificates that this process presents to peers, and the authorities that it trusts. It returns
// nil if the certificates are not known.
func ownChain(source TLSSource) (certs.Chain, *x509.CertPool) {
	config, err := source.Client()
	if err != nil || len(config.Certificates) == 0 {
		return nil, nil
	}
	chain, err := x509.ParseCertificates(slices.Concat(config.Certificates[0].Certificate...))
	if err != nil {
		return nil, nil
	}
	return chain, config.RootCAs
}
