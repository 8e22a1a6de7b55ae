package mesh

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/net/certs"
)

// A shared server also trusts the authorities of the application's clients. So the transport verifies the certificate
// of an incoming peer a second time, against its own authorities.

// memberAuthorities returns the authorities that the transport's configurations name. It leaves out a nil pool, which
// crypto/x509 would take for the system's roots. server may be nil.
func memberAuthorities(server, client *tls.Config) (pools []*x509.CertPool) {
	if server != nil && server.ClientCAs != nil {
		pools = append(pools, server.ClientCAs)
	}
	if client.RootCAs != nil && !slices.Contains(pools, client.RootCAs) {
		pools = append(pools, client.RootCAs)
	}
	return pools
}

// identifyIncoming is [Options.identify] for a peer that has dialed this process.
func (t *Transport) identifyIncoming(state *tls.ConnectionState, cluster string) (identity, error) {
	if t.o.SharesServer && t.o.TLS != nil && state != nil && len(state.PeerCertificates) > 0 {
		chains, ok := t.verified.lookUp(state)
		if !ok {
			var err error
			if chains, err = t.verifyMember(state); err != nil {
				return identity{}, fmt.Errorf("%w: %w", ErrIdentity, err)
			}
			t.verified.add(state, chains)
		}
		narrowed := *state
		narrowed.VerifiedChains = chains
		state = &narrowed
	}
	return t.o.identify(state, cluster)
}

// verifyMember returns what replaces state.VerifiedChains: the chains that lead to the transport's authorities.
func (t *Transport) verifyMember(state *tls.ConnectionState) ([][]*x509.Certificate, error) {
	server, client, err := t.o.TLS()
	if err != nil {
		return nil, err
	}
	if client == nil {
		return nil, errNoConfig
	}
	pools := memberAuthorities(server, client)
	refusal := certs.ErrUntrusted
	for _, pool := range pools {
		var paths [][]*x509.Certificate
		paths, refusal = certs.Chain(state.PeerCertificates).Paths(pool, time.Now())
		if refusal != nil {
			continue
		}
		if len(state.VerifiedChains) == 0 {
			return nil, nil // The function of WithIdentity gets chains only if crypto/tls has verified some.
		}
		return paths, nil
	}
	// The decision depends on this process's own certificate, which a callback has not shown before the first dial.
	if client.InsecureSkipVerify && client.GetClientCertificate != nil && t.chosen.Load() == nil {
		if err := t.askForClientChain(client); err != nil {
			return nil, err
		}
	}
	// Functions that refuse the certificate with which this process dials know the authority of the servers, which
	// need not be that of the members.
	if !isTrustedAsServer(client, *state, state.PeerCertificates) || !isTrustedAsServer(client, *state, t.clientChain(client)) {
		return nil, fmt.Errorf("the members' authorities don't accept it: %w. They are those in the third file of "+
			"WithTLSFiles, or in ClientCAs and RootCAs of WithTLS, whichever others the server trusts", refusal)
	}
	return state.VerifiedChains, nil
}

// isTrustedAsServer reports whether the application verifies the members that it dials by functions of its own, and
// those accept a chain with which a member dials. Such functions may know a new authority that no pool has yet. The
// functions of a shared server can't stand in for them, because they also accept the application's clients.
func isTrustedAsServer(client *tls.Config, state tls.ConnectionState, chain certs.Chain) (trusted bool) {
	if !client.InsecureSkipVerify || len(chain) == 0 {
		return false
	}
	// Pass the state that dialing the peer would give. As there, a dialed IP address leaves the name empty.
	state.PeerCertificates, state.VerifiedChains, state.ServerName = chain, nil, ""
	if names := state.PeerCertificates[0].DNSNames; len(names) > 0 {
		state.ServerName = names[0]
	}
	// The functions may not expect the certificate of a client, which must not crash the process.
	defer func() { _ = recover() }()
	if CallVerifiers(client, state) != nil {
		return false
	}
	// Functions that only log, or check names or revocations, know no authority. They also accept a damaged signature.
	damaged := slices.Clone(state.PeerCertificates[0].Raw)
	damaged[len(damaged)-1] ^= 1
	forged, err := x509.ParseCertificate(damaged)
	state.PeerCertificates = append([]*x509.Certificate{forged}, state.PeerCertificates[1:]...)
	return err == nil && CallVerifiers(client, state) != nil
}

// ShareFiles returns the source of the TLS configurations for a shared server that presents the certificate of
// [WithTLSFiles], or nil if the transport does not have that option.
func (t *Transport) ShareFiles() TLSSource {
	if t.o.files == nil {
		return nil
	}
	t.ownsCredentials.Store(true)
	return t.o.TLS
}
