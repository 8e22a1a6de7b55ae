package testbed

import (
	"crypto/x509"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClientsTrustTheMembers(t *testing.T) {
	member, err := MutualTLS("n1")
	require.NoError(t, err)
	client, err := ClientTLS()
	require.NoError(t, err)
	leaf := member.Certificates[0].Leaf
	_, err = leaf.Verify(x509.VerifyOptions{Roots: client.RootCAs, DNSName: "127.0.0.1"})
	require.NoError(t, err)
	require.Equal(t, "raft://bench/n1", leaf.URIs[0].String())
}
