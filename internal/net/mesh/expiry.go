package mesh

import (
	"crypto/x509"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/net/certs"
)

// CertificateExpires implements [transport.Diagnoser].
func (t *Transport) CertificateExpires() time.Time {
	if at := t.expires.Load(); at != 0 {
		return time.Unix(at, 0)
	}
	return time.Time{}
}

// watchCertificate logs a warning when a certificate that this process presents, or an authority in its chain, is about
// to expire, and again when it has expired. There is no other advance sign, since connections work until the last
// moment.
func (t *Transport) watchCertificate() {
	checked := sync.OnceFunc(func() { close(t.certificateChecked) })
	warnOfAuthorities := sync.OnceFunc(t.warnOfAuthorities)
	var served certs.Chain
	for logged := ""; ; {
		var first expiring
		if server, client, err := t.o.TLS(); err == nil && client != nil {
			// After a failed handshake, assume that the server still has its earlier certificate.
			if chain := t.serverChain(client); chain != nil {
				served = chain
			}
			own := t.clientChain(client)
			first = t.firstExpiring(own, served, client.RootCAs)
			if t.o.SharedServer != nil && own != nil && !t.enforces(memberAuthorities(server, client), own) {
				warnOfAuthorities()
			}
		}
		checked()
		pause, expires := t.o.Times.Certificate, int64(0)
		if first.problem != "" {
			// Check an expiring certificate more often, so that the warning clears soon after it is renewed.
			pause, expires = min(pause, t.o.Times.Renewal), first.limit.NotAfter.Unix()
			if first.problem != logged {
				t.o.Logger.Warn(t.o.name+": "+first.problem, "expires", first.limit.NotAfter,
					"subject", first.limit.Subject.String())
			}
		}
		logged = first.problem
		t.expires.Store(expires)
		select {
		case <-t.ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// expiring describes a chain in the last quarter of its validity. It is the zero value for any other chain.
type expiring struct {
	problem string
	// limit is the certificate of the chain that expires first.
	limit *x509.Certificate
}

// firstExpiring returns the more urgent problem of the two chains that this process presents, as a client and as a
// server. Either chain may be nil.
func (t *Transport) firstExpiring(asClient, asServer certs.Chain, roots *x509.CertPool) expiring {
	const own = "the certificate of this process"
	first := checkExpiry(asClient, roots, own, "renew it")
	which, advice := own, "renew it"
	if t.o.SharedServer != nil {
		which = "the certificate of the server given to WithServer"
		advice = "renew it, and make the server load the new one, as ServerCredentials does"
	}
	other := checkExpiry(asServer, roots, which, advice)
	if other.problem != "" && (first.problem == "" || other.limit.NotAfter.Before(first.limit.NotAfter)) {
		return other
	}
	return first
}

// checkExpiry checks one chain. The problem begins with which, and ends with advice.
func checkExpiry(chain certs.Chain, roots *x509.CertPool, which, advice string) expiring {
	if chain == nil {
		return expiring{}
	}
	limit := chain.Limit(roots, time.Now())
	if !limit.Equal(chain[0]) {
		which = "an authority of " + which
	}
	switch left := time.Until(limit.NotAfter); {
	case left <= 0:
		return expiring{which + " has expired, so peers refuse it: " + advice, limit}
	case left <= limit.NotAfter.Sub(limit.NotBefore)/4:
		return expiring{which + " expires soon: " + advice, limit}
	}
	return expiring{}
}
