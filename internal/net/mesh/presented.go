package mesh

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/internal/net/certs"
)

// A TLS configuration does not always say which certificates peers see: callbacks may choose them, and the configuration
// of a shared server is unknown. The transport must not call such a callback just to find out, because the callback may
// need a real connection, may not be ready yet, or may order a certificate. So the transport learns from the handshakes
// with its peers. It records the result of GetClientCertificate, and each peer that opens a stream reports the server's
// certificate.
//
// A callback may have a newer certificate than the last handshake has shown. So only a handshake in the last quarter of a
// certificate's validity leads to a warning. Streams are replaced when that quarter begins, and regularly from then on, so
// that the warning begins on time, and ends soon after a renewal.

// recheckFactor sets how often streams are replaced during the last quarter of a certificate's validity. The interval is
// this multiple of Times.Certificate.
const recheckFactor = 10

// validity describes the certificate of a chain that expires first. It is zero for an unknown chain.
type validity struct {
	notBefore, notAfter time.Time
	subject             string
	// isAuthority is false if that certificate is the chain's leaf.
	isAuthority bool
}

func newValidity(leaf, limit *x509.Certificate) validity {
	return validity{limit.NotBefore, limit.NotAfter, limit.Subject.String(), !limit.Equal(leaf)}
}

// validityOf returns the validity of a chain, which may be nil.
func validityOf(chain certs.Chain, roots *x509.CertPool) validity {
	if chain == nil {
		return validity{}
	}
	return newValidity(chain[0], chain.Limit(roots, time.Now()))
}

// lastQuarter returns when the last quarter of the validity begins.
func (v validity) lastQuarter() time.Time { return v.notAfter.Add(-v.notAfter.Sub(v.notBefore) / 4) }

// ifExpiring returns v if its last quarter has begun, and otherwise zero.
func (v validity) ifExpiring() validity {
	if time.Now().Before(v.lastQuarter()) {
		return validity{}
	}
	return v
}

// recheckDelay returns when to replace a stream whose handshake has just shown a certificate with the validity v.
func (t *Transport) recheckDelay(v validity) time.Duration {
	if v.notAfter.IsZero() {
		return forever
	}
	return min(max(time.Until(v.lastQuarter()), recheckFactor*t.o.Times.Certificate), forever)
}

// chosenChain is a result of the application's GetClientCertificate.
type chosenChain struct {
	chain    certs.Chain
	validity validity
	// expiring equals validity if the callback returned the chain during the last quarter of that validity. Otherwise it is zero.
	expiring validity
}

// recordClientChain returns source, changed so that t.chosen is the last result of GetClientCertificate.
func (t *Transport) recordClientChain(source TLSSource) TLSSource {
	return func() (server, client *tls.Config, err error) {
		server, client, err = source()
		if err != nil || client == nil {
			return server, client, err
		}
		get := client.GetClientCertificate
		if get == nil {
			t.chosen.Store(nil)
			return server, client, nil
		}
		client = client.Clone()
		client.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
			c, err := get(request)
			if err == nil && c != nil && len(c.Certificate) > 0 {
				chain := parseChain(c)
				v := validityOf(chain, client.RootCAs)
				t.chosen.Store(&chosenChain{chain, v, v.ifExpiring()})
			}
			return c, err
		}
		return server, client, nil
	}
}

// clientChain returns the certificates with which this process dials its peers, or nil if they are not known.
func (t *Transport) clientChain(client *tls.Config) certs.Chain {
	if chosen := t.chosen.Load(); chosen != nil {
		return chosen.chain
	}
	if client.GetClientCertificate != nil || len(client.Certificates) == 0 {
		return nil
	}
	return parseChain(&client.Certificates[0])
}

// parseChain returns nil if c is empty or malformed.
func parseChain(c *tls.Certificate) certs.Chain {
	chain, err := x509.ParseCertificates(slices.Concat(c.Certificate...))
	if err != nil || len(chain) == 0 {
		return nil
	}
	return chain
}

// expiringAsClient returns the validity of the chain with which this process dials, or zero unless it expires soon.
func (t *Transport) expiringAsClient(client *tls.Config) validity {
	if chosen := t.chosen.Load(); chosen != nil {
		return chosen.expiring
	}
	// A configuration with a callback may have a certificate too. Until the first handshake, that is the best guess.
	if len(client.Certificates) == 0 {
		return validity{}
	}
	return validityOf(parseChain(&client.Certificates[0]), client.RootCAs).ifExpiring()
}

// expiringAsServer is like expiringAsClient, for the chain that this process's server presents. server may be nil.
func (t *Transport) expiringAsServer(server *tls.Config, roots *x509.CertPool) validity {
	isFixed := server != nil && len(server.Certificates) == 1 && server.GetCertificate == nil && server.GetConfigForClient == nil
	t.hasFixedCertificate.Store(isFixed)
	if isFixed && !t.needsReports() {
		return validityOf(parseChain(&server.Certificates[0]), roots).ifExpiring()
	}
	if reported := t.reportedExpiring.Load(); reported != nil {
		return *reported
	}
	return validity{}
}

// needsReports reports whether only the peers know which certificate this process's server presents.
func (t *Transport) needsReports() bool {
	if t.o.SharesServer {
		return !t.ownsCredentials.Load()
	}
	return !t.hasFixedCertificate.Load()
}

// ReportCertificate returns the field that the opener of a stream adds to its handshake header, after the TLS handshake.
// It tells the server which certificate it has presented. The value is empty if the server has presented none.
func ReportCertificate(state *tls.ConnectionState) (key, value string) {
	if len(state.PeerCertificates) == 0 {
		return keyCertificate, ""
	}
	v := newValidity(state.PeerCertificates[0], limitOf(state))
	return keyCertificate, fmt.Sprintf("%d %d %t %+.100q", v.notBefore.Unix(), v.notAfter.Unix(), v.isAuthority, v.subject)
}

// parseReport returns zero if the value is not one of [ReportCertificate].
func parseReport(value string) (v validity) {
	var notBefore, notAfter int64
	if _, err := fmt.Sscanf(value, "%d %d %t %q", &notBefore, &notAfter, &v.isAuthority, &v.subject); err != nil {
		return validity{}
	}
	v.notBefore, v.notAfter = time.Unix(notBefore, 0).UTC(), time.Unix(notAfter, 0).UTC()
	return v
}

// recordReport stores what an authenticated peer has reported in its handshake header, and returns it.
func (t *Transport) recordReport(h Header) validity {
	if t.o.TLS == nil {
		return validity{}
	}
	v := parseReport(single(h, keyCertificate))
	if !v.notAfter.IsZero() {
		t.reportedExpiring.Store(new(v.ifExpiring()))
	}
	return v
}

// askForRecheck adds to the answer to a peer's handshake when that peer should report the certificate again.
func (t *Transport) askForRecheck(answer Header, reported validity) {
	if !reported.notAfter.IsZero() && t.needsReports() {
		// Round up, so that the next handshake is not just before the last quarter.
		answer.set(keyRecheck, strconv.FormatInt(t.recheckDelay(reported).Milliseconds()+1, 10))
	}
}

// nextRecheck returns when to replace the stream that has just been opened, for the sake of either end's warning.
func (t *Transport) nextRecheck(answer Header) time.Time {
	delay := millisecondsIn(answer, keyRecheck)
	if chosen := t.chosen.Load(); chosen != nil {
		delay = min(delay, t.recheckDelay(chosen.validity))
	}
	return time.Now().Add(delay)
}
