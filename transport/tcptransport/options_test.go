package tcptransport

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOptionsAreChecked(t *testing.T) {
	for want, opt := range map[string]Option{
		"tcptransport: Listen was given a nil Option": nil,

		"cluster id":         WithCluster("a b"),
		"WithTLS needs":      WithTLS(nil, nil),
		"WithTLSFunc":        WithTLSFunc(nil),
		"missing.crt":        WithTLSFiles("missing.crt", "missing.key", "ca.crt"),
		"WithIdentity":       WithIdentity(nil),
		"WithMaxConnections": WithMaxConnections(0),
		"WithDialer":         WithDialer(nil),
		"WithListener":       WithListener(nil),
		"MaxMessageBytes is": WithMaxMessageBytes(10),
		"QueueBytes is":      WithQueueBytes(10),
	} {
		_, err := Listen("127.0.0.1:0", opt)
		require.ErrorContains(t, err, want)
	}
}

func TestAddresses(t *testing.T) {
	tr, err := Listen("127.0.0.1:0", WithAdvertise("peer.example:9000"))
	require.NoError(t, err)
	defer tr.Close()
	require.Equal(t, "peer.example:9000", tr.Addr())
	require.NoError(t, tr.CheckAddr(tr.Addr()))
	require.Error(t, tr.CheckAddr("no-port"))
}
