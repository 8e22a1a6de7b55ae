package main

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMembersShareAnAuthority: members that start at the same time, before there is an authority,
// get certificates of the same one, also when they start again.
func TestMembersShareAnAuthority(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "tls")
	made := make([]string, 8)
	errs := make([]error, len(made))
	for range 2 {
		var all sync.WaitGroup
		for i := range made {
			all.Go(func() { made[i], errs[i] = makeCertificate(dir, fmt.Sprint("n", i), "127.0.0.1:7101") })
		}
		all.Wait()
		text, err := os.ReadFile(filepath.Join(dir, "n0", "ca.crt"))
		require.NoError(t, err)
		roots := x509.NewCertPool()
		require.True(t, roots.AppendCertsFromPEM(text))
		for i, own := range made {
			require.NoError(t, errs[i])
			pair, err := tls.LoadX509KeyPair(filepath.Join(own, "tls.crt"), filepath.Join(own, "tls.key"))
			require.NoError(t, err)
			_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "127.0.0.1"})
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint("raft://counter/n", i), pair.Leaf.URIs[0].String())
		}
	}
}
