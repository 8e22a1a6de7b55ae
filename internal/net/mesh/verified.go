package mesh

import (
	"crypto/tls"
	"crypto/x509"
	"runtime"
	"slices"
	"sync"
	"weak"
)

// verifiedConnections remembers which connections to a shared server [Transport.verifyMember] has accepted. As on the
// transport's own listener, a connection is then verified only once, and outlasts a change of the authorities.
//
// A shared server does not tell the transport about its connections. But crypto/tls makes one slice of certificates for
// each, so that slice is the key, and the entry goes when the slice is collected. The zero value is ready to use.
type verifiedConnections struct {
	mu     sync.Mutex
	chains map[connectionKey][][]*x509.Certificate
}

type connectionKey = weak.Pointer[*x509.Certificate]

// lookUp returns the verified chains that add has stored for the connection, which must have a certificate.
func (v *verifiedConnections) lookUp(state *tls.ConnectionState) (chains [][]*x509.Certificate, ok bool) {
	key := weak.Make(&state.PeerCertificates[0])
	v.mu.Lock()
	defer v.mu.Unlock()
	chains, ok = v.chains[key]
	return chains, ok
}

func (v *verifiedConnections) add(state *tls.ConnectionState, chains [][]*x509.Certificate) {
	// Custom credentials may use the connection's slice of certificates as a chain. Storing that slice would keep it from
	// being collected, and so keep the entry for ever. Therefore the map stores copies of the chains.
	var copies [][]*x509.Certificate
	for _, chain := range chains {
		copies = append(copies, slices.Clone(chain))
	}
	first := &state.PeerCertificates[0]
	key := weak.Make(first)
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.chains == nil {
		v.chains = make(map[connectionKey][][]*x509.Certificate)
	}
	v.chains[key] = copies
	runtime.AddCleanup(first, v.remove, key)
}

func (v *verifiedConnections) remove(key connectionKey) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.chains, key)
}
