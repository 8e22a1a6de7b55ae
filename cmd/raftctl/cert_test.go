package main

import (
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
)

// Renewal keeps the authority, and that is never replaced by mistake.
func TestCertificates(t *testing.T) {
	dir := t.TempDir()
	authority, own := filepath.Join(dir, "authority.pem"), filepath.Join(dir, "n1")
	require.Contains(t, ctl(t, 0, "cert", "authority", authority), "away from the members")
	require.Contains(t, ctl(t, cli.ExitFailed, "cert", "authority", authority), "exists")

	member := []string{"cert", "member", own, "--authority", authority, "--cluster", "bank",
		"--id", "n1,n2", "--host", "n1.example.com,10.0.0.1"}
	ctl(t, 0, member...)
	first := certificate(t, filepath.Join(own, "tls.crt"))
	ctl(t, 0, append(member, "--days", "7")...)
	renewed := certificate(t, filepath.Join(own, "tls.crt"))
	require.NotEqual(t, first.Raw, renewed.Raw)
	require.WithinDuration(t, time.Now().AddDate(0, 0, 7), renewed.NotAfter, time.Minute)
	require.Equal(t, "raft://bank/n2", renewed.URIs[1].String())

	trusted := x509.NewCertPool()
	trusted.AddCert(certificate(t, filepath.Join(own, "ca.crt")))
	for _, host := range []string{"n1.example.com", "10.0.0.1"} {
		for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth} {
			_, err := renewed.Verify(x509.VerifyOptions{DNSName: host, Roots: trusted,
				KeyUsages: []x509.ExtKeyUsage{use}})
			require.NoError(t, err)
		}
	}
	if runtime.GOOS != "windows" {
		info, err := os.Stat(filepath.Join(own, "tls.key"))
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	}

	other := filepath.Join(dir, "other")
	require.Contains(t, ctl(t, cli.ExitFailed, "cert", "member", other, "--authority", own,
		"--cluster", "bank", "--id", "n1", "--host", "n1"), "raftctl cert authority has made")
	require.Contains(t, ctl(t, cli.ExitFailed, "cert", "member", other, "--authority", authority,
		"--cluster", "bank", "--id", "no id", "--host", "n1"), "Correct the member's id")
	require.Contains(t, ctl(t, cli.ExitUsage, "cert", "member", own), "required flag")
}

func TestRenewCertificates(t *testing.T) {
	dir := t.TempDir()
	authority, own := filepath.Join(dir, "authority.pem"), filepath.Join(dir, "n1")
	ctl(t, 0, "cert", "authority", authority)
	member := []string{"cert", "member", own, "--authority", authority, "--cluster", "bank",
		"--id", "n2,n1", "--host", "10.0.0.1,n1.example.com"}
	renew := []string{"cert", "renew", own, "--authority", authority}
	require.Contains(t, ctl(t, cli.ExitFailed, renew...), "raftctl cert member")
	ctl(t, 0, member...)
	first := certificate(t, filepath.Join(own, "tls.crt"))

	for _, days := range []string{"0", "-5"} {
		require.Contains(t, ctl(t, cli.ExitFailed, append(member, "--days", days)...), "at least 1")
		require.Contains(t, ctl(t, cli.ExitFailed, append(renew, "--days", days)...), "at least 1")
	}
	for _, other := range [][]string{{"--cluster", "b"}, {"--id", "n3"}, {"--host", "10.0.0.3"}} {
		out := ctl(t, cli.ExitFailed, append(member, other...)...)
		require.Contains(t, out, "n1, n2 of cluster bank at 10.0.0.1, n1.example.com")
		require.Contains(t, out, "raftctl cert renew "+own)
	}
	require.Equal(t, first, certificate(t, filepath.Join(own, "tls.crt")), "nothing was changed")

	require.Contains(t, ctl(t, 0, append(renew, "--days", "7")...), "for n1, n2 of cluster bank")
	renewed := certificate(t, filepath.Join(own, "tls.crt"))
	require.WithinDuration(t, time.Now().AddDate(0, 0, 7), renewed.NotAfter, time.Minute)
	require.ElementsMatch(t, first.URIs, renewed.URIs)
	require.Equal(t, first.DNSNames, renewed.DNSNames)
	require.Equal(t, first.IPAddresses, renewed.IPAddresses)

	// Members trust two authorities while these are changed. A renewal keeps that.
	second, other := filepath.Join(dir, "second.pem"), filepath.Join(dir, "other")
	ctl(t, 0, "cert", "authority", second)
	require.Contains(t, ctl(t, cli.ExitFailed, "cert", "renew", own, "--authority", second), "not trust")
	ctl(t, 0, "cert", "member", other, "--authority", second, "--cluster", "bank", "--id", "n3",
		"--host", "10.0.0.3")
	trusted := filepath.Join(own, "ca.crt")
	old, err := os.ReadFile(trusted)
	require.NoError(t, err)
	added, err := os.ReadFile(filepath.Join(other, "ca.crt"))
	require.NoError(t, err)
	both := append(old, added...)
	require.NoError(t, os.WriteFile(trusted, both, 0o600))
	ctl(t, 0, "cert", "renew", own, "--authority", second)
	kept, err := os.ReadFile(trusted)
	require.NoError(t, err)
	require.Equal(t, both, kept)
}

func certificate(t *testing.T, file string) *x509.Certificate {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	block, _ := pem.Decode(text)
	c, err := x509.ParseCertificate(block.Bytes)
	require.NoError(t, err)
	return c
}
