package mesh

import (
	"crypto/tls"
	"crypto/x509"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestVerifiedConnectionsAreForgotten(t *testing.T) {
	var v verifiedConnections
	certificate := new(x509.Certificate)
	connect := func() *tls.ConnectionState {
		state := &tls.ConnectionState{PeerCertificates: []*x509.Certificate{certificate}}
		_, ok := v.lookUp(state)
		require.False(t, ok, "another connection has the same certificate")
		v.add(state, [][]*x509.Certificate{state.PeerCertificates})
		return state
	}
	open := connect()
	for range 100 {
		connect()
	}

	require.Eventually(t, func() bool {
		runtime.GC()
		v.mu.Lock()
		defer v.mu.Unlock()
		return len(v.chains) == 1
	}, time.Minute, time.Millisecond)

	chains, ok := v.lookUp(open)
	require.True(t, ok)
	require.Same(t, certificate, chains[0][0])
}
