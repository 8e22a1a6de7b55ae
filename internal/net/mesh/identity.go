package mesh

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/raft"
)

// ErrIdentity means that a certificate is missing, has expired, or does not name the expected member.
var ErrIdentity = errors.New("certificate rejected")

// identity is the set of members that a certificate authenticates. The zero value is for a connection without TLS,
// which may send on behalf of any member.
type identity struct {
	// ids is the set of member IDs that the certificate is valid for. It is nil without TLS, which allows any ID.
	ids     map[raft.PeerID]bool
	expires time.Time
}

func (i *identity) allows(id raft.PeerID) bool { return i.ids == nil || i.ids[id] }

// remaining returns the time until the certificate expires, or forever if there is no certificate.
func (i *identity) remaining() time.Duration {
	if i.ids == nil {
		return forever
	}
	return time.Until(i.expires)
}

const (
	forever    = 100 * 365 * 24 * time.Hour
	renewPause = 500 * time.Millisecond // the minimum time between two attempts to replace a connection
)

// identify returns the members of the cluster that the peer's certificate names.
func (o *Options) identify(state *tls.ConnectionState, cluster string) (identity, error) {
	if o.TLS == nil {
		return identity{}, nil
	}
	if state == nil || len(state.PeerCertificates) == 0 {
		return identity{}, fmt.Errorf("%w: the peer sent none", ErrIdentity)
	}
	i := identity{ids: make(map[raft.PeerID]bool), expires: limitOf(state).NotAfter}
	if left := i.remaining(); left <= 0 {
		return identity{}, fmt.Errorf("%w: it expired %v ago", ErrIdentity, -left.Round(time.Second))
	}
	ids, err := o.namedIn(*state, cluster)
	if err != nil {
		return identity{}, fmt.Errorf("%w: %w", ErrIdentity, err)
	}
	for _, id := range ids {
		if err := id.Validate(); err != nil {
			return identity{}, fmt.Errorf("%w: %w", ErrIdentity, err)
		}
		i.ids[id] = true
	}
	if len(ids) == 0 {
		return identity{}, fmt.Errorf("%w: it names no member", ErrIdentity)
	}
	return i, nil
}

// namedIn extracts the member IDs for the given cluster from the peer's TLS certificate.
func (o *Options) namedIn(s tls.ConnectionState, cluster string) ([]raft.PeerID, error) {
	if o.names == nil {
		return uriNames(&s, cluster)
	}
	return callNames(o.names, s)
}

// callNames calls the function from WithIdentity, and turns a panic into an error. That function sees the certificate
// of any client, and an unexpected certificate must not crash the process.
func callNames(names func(tls.ConnectionState) ([]raft.PeerID, error), s tls.ConnectionState) (
	ids []raft.PeerID, err error) {
	defer func() {
		if p := recover(); p != nil {
			ids, err = nil, fmt.Errorf("the function given to WithIdentity panicked: %v", p)
		}
	}()
	return names(s)
}

// uriNames returns the peer ids in the URI names raft://<cluster>/<peer id>.
func uriNames(s *tls.ConnectionState, cluster string) (ids []raft.PeerID, err error) {
	if len(s.VerifiedChains) == 0 {
		return nil, errors.New("crypto/tls did not verify it; use WithIdentity for certificates that " +
			"the application verifies itself")
	}
	for _, u := range s.PeerCertificates[0].URIs {
		if u.Scheme == "raft" && u.Host == cluster && len(u.Path) > 1 {
			ids = append(ids, raft.PeerID(u.Path[1:]))
		}
	}
	if len(ids) == 0 && cluster == "" {
		return nil, fmt.Errorf("need a URI name raft:///<peer id>, because the group has no cluster id, has %v; "+
			"use raftctl cert member --cluster=", s.PeerCertificates[0].URIs)
	}
	// Keep the cluster ID out of the error below, because the unauthenticated peer may see it.
	if len(ids) == 0 {
		return nil, fmt.Errorf("need a URI name raft://<this cluster>/<peer id>, has %v",
			s.PeerCertificates[0].URIs)
	}
	return ids, nil
}

// limitOf returns the certificate that determines when the peer's certificate expires. If the certificate has several
// verified chains, the chain that stays valid longest counts.
func limitOf(s *tls.ConnectionState) *x509.Certificate {
	if len(s.VerifiedChains) == 0 {
		return s.PeerCertificates[0]
	}
	return certs.Limit(s.VerifiedChains)
}

// firstExpiry returns when the first of a connection's two certificates expires. The peer's handshake header says how
// long this process's certificate remains valid.
func firstExpiry(header Header, peer *identity) time.Time {
	return time.Now().Add(min(peer.remaining(), millisecondsIn(header, keyExpires)))
}

// millisecondsIn returns the duration in a field of the header, or forever if the field is missing or malformed.
func millisecondsIn(header Header, key string) time.Duration {
	ms, err := strconv.ParseInt(single(header, key), 10, 64)
	if err != nil || ms < 0 {
		return forever
	}
	return time.Duration(min(ms, forever.Milliseconds())) * time.Millisecond
}

// renewalDelay returns how long to wait before replacing a connection whose certificate expires. It is three quarters
// of the remaining time, which leaves time for further attempts.
func renewalDelay(expires time.Time) time.Duration {
	return max(time.Until(expires)/4*3, renewPause)
}
