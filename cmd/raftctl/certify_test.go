package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/net/certs"
	"github.com/jraft-go/jraft/internal/net/certs/certstest"
)

const year = 365 * certstest.Day

// fileWith writes a file into a directory, and returns its path.
func fileWith(t *testing.T, dir, name, text string) string {
	path := filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func certMember(t *testing.T, dir, authority, host string) []string {
	return []string{"cert", "member", dir, "--cluster", "c", "--id", "n1, n2,", "--host", host,
		"--authority", fileWith(t, t.TempDir(), "authority.pem", authority)}
}

// acceptedChain returns the chain in a directory, which a peer that trusts the root has to accept.
func acceptedChain(t *testing.T, dir string, root *certstest.Cert) certs.Chain {
	t.Helper()
	chain, err := cli.CertificatesIn(filepath.Join(dir, "tls.crt"))
	require.NoError(t, err)
	_, err = certs.Chain(chain).Verify(certs.Pool(certs.Chain{root.Certificate}), time.Now())
	require.NoError(t, err)
	return chain
}

func TestCertificatesKeepTheirIntermediates(t *testing.T) {
	dir, root := t.TempDir(), certstest.Authority(t, nil, year)
	middle := certstest.Authority(t, root, year)
	issuer := certstest.Authority(t, middle, year)
	ctl(t, 0, certMember(t, dir, issuer.KeyPEM+issuer.PEM+middle.PEM+root.PEM, "a")...)
	require.Len(t, acceptedChain(t, dir, root), 3)

	fromWindows := "\ufeff" + strings.ReplaceAll(issuer.PEM+issuer.KeyPEM, "\n", "\r\n")
	ctl(t, 0, "cert", "renew", dir, "--authority", fileWith(t, dir, "issuer.pem", fromWindows))
	require.Len(t, acceptedChain(t, dir, root), 3)
	require.Equal(t, root.Certificate, certificate(t, filepath.Join(dir, "ca.crt")))
}

func TestCertificateExpiresWithItsAuthority(t *testing.T) {
	dir, root := t.TempDir(), certstest.Authority(t, nil, certstest.Day)
	issuer := certstest.Authority(t, root, year)
	fileWith(t, dir, "ca.crt", root.PEM)
	require.Contains(t, ctl(t, 0, certMember(t, dir, issuer.PEM+issuer.KeyPEM, "a")...),
		"when its authority expires")
	require.Equal(t, root.NotAfter, acceptedChain(t, dir, root)[0].NotAfter)

	next := certstest.Authority(t, nil, year)
	require.Contains(t, ctl(t, 0, certMember(t, dir, next.PEM+next.KeyPEM, "a")...),
		"ca.crt was replaced")
}

func TestUnusableAuthorityWritesNothing(t *testing.T) {
	root, expired := certstest.Authority(t, nil, year), certstest.Authority(t, nil, -time.Minute)
	leaf := certstest.Member(t, root, "n1")
	for cause, authority := range map[string]string{
		"has expired":              expired.PEM + expired.KeyPEM,
		"not that of an authority": leaf.PEM + leaf.KeyPEM,
		"no private key":           root.PEM,
		"DER":                      string(root.Raw),
	} {
		dir := filepath.Join(t.TempDir(), "n1")
		require.Contains(t, ctl(t, cli.ExitFailed, certMember(t, dir, authority, "a")...), cause)
		require.NoDirExists(t, dir)
	}
	dir := t.TempDir()
	fileWith(t, dir, "ca.crt", root.PEM+expired.PEM[:200])
	require.Contains(t, ctl(t, cli.ExitFailed, certMember(t, dir, root.PEM+root.KeyPEM, "a")...),
		"ca.crt: block 2")
	require.NoFileExists(t, filepath.Join(dir, "tls.key"))
}

func TestCertificateHostInputForms(t *testing.T) {
	dir, root := t.TempDir(), certstest.Authority(t, nil, year)
	authority := root.PEM + root.KeyPEM
	for _, host := range []string{"http://a", "$HOST", "a b", "a:70000", "10.0.0.256", "a/", ","} {
		require.Contains(t, ctl(t, cli.ExitFailed, certMember(t, dir, authority, host)...), "--host", host)
	}
	ctl(t, 0, certMember(t, dir, authority, "a., b:1,10.0.0.1:7000,[::1],[::2]:1,*.c.test,")...)
	for _, host := range []string{"a", "b", "10.0.0.1", "::1", "::2", "n1.c.test"} {
		require.NoError(t, acceptedChain(t, dir, root)[0].VerifyHostname(host))
	}
}
