package mesh

import "time"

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
	for logged := ""; ; {
		var first expiring
		if server, client, err := t.o.TLS(); err == nil && client != nil {
			first = t.firstExpiring(t.expiringAsClient(client), t.expiringAsServer(server, client.RootCAs))
		}
		pause, expires := t.o.Times.Certificate, int64(0)
		if first.problem != "" {
			// Check an expiring certificate more often, so that the warning clears soon after it is renewed.
			pause, expires = min(pause, t.o.Times.Renewal), first.notAfter.Unix()
			if first.problem != logged {
				t.o.Logger.Warn(t.o.name+": "+first.problem, "expires", first.notAfter, "subject", first.subject)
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
	validity
}

// firstExpiring returns the more urgent problem of the two chains that this process presents, as a client and as a
// server. The validity of a chain that does not expire soon is zero.
func (t *Transport) firstExpiring(asClient, asServer validity) expiring {
	const own = "the certificate of this process"
	first := describeExpiry(asClient, own, "renew it")
	which, advice := own, "renew it"
	if t.o.SharesServer {
		which = "the certificate of the server given to WithServer"
		advice = "renew it, and make the server load the new one, as ServerCredentials does"
	}
	other := describeExpiry(asServer, which, advice)
	if other.problem != "" && (first.problem == "" || other.notAfter.Before(first.notAfter)) {
		return other
	}
	return first
}

// describeExpiry returns the problem of one chain, which begins with which, and ends with advice.
func describeExpiry(v validity, which, advice string) expiring {
	if v.notAfter.IsZero() {
		return expiring{}
	}
	if v.isAuthority {
		which = "an authority of " + which
	}
	if time.Until(v.notAfter) <= 0 {
		return expiring{which + " has expired, so peers refuse it: " + advice, v}
	}
	return expiring{which + " expires soon: " + advice, v}
}
