package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/net/certs/certstest"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/transport/tcptransport"
)

func TestWrongFileAsAuthority(t *testing.T) {
	dir := t.TempDir()
	backup := fileWith(t, dir, "kv.backup", "")
	require.NoError(t, os.Truncate(backup, 17<<20))
	args := append(certMember(t, dir, "", "a"), "--authority", backup)
	require.Contains(t, ctl(t, cli.ExitFailed, args...), "kv.backup has more than 16 MiB")
}

func TestClusterIDThatIsInvalidInAURIIsRefused(t *testing.T) {
	root := certstest.Authority(t, nil, year)
	of := func(cluster string) []string {
		return append(certMember(t, t.TempDir(), root.PEM+root.KeyPEM, "a"), "--cluster", cluster)
	}
	for _, cluster := range []string{"prod.", ".prod", "a..b", "."} {
		require.Contains(t, ctl(t, cli.ExitFailed, of(cluster)...), "can't hold the cluster id")
	}
	for _, cluster := range []string{"eu.prod", "-", "_A", "10.0.0.1"} {
		ctl(t, 0, of(cluster)...)
	}
}

func TestGroupWithoutAClusterIDTurnsTLSOn(t *testing.T) {
	root := certstest.Authority(t, nil, year)
	dir := t.TempDir()
	authority := fileWith(t, dir, "authority.pem", root.PEM+root.KeyPEM)
	listen := func(id string, cluster ...string) *tcptransport.Transport {
		own := filepath.Join(t.TempDir(), id)
		ctl(t, 0, append([]string{"cert", "member", own, "--authority", authority, "--id", id, "--host", "127.0.0.1"}, cluster...)...)
		ctl(t, 0, "cert", "renew", own, "--authority", authority)
		tr, err := tcptransport.Listen("127.0.0.1:0", tcptransport.WithLogger(nil), tcptransport.WithCluster(""),
			tcptransport.WithTLSFiles(filepath.Join(own, "tls.crt"), filepath.Join(own, "tls.key"), filepath.Join(own, "ca.crt")))
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, tr.Close()) })
		return tr
	}
	b := listen("b", "--cluster=")
	call := func(from *tcptransport.Transport) error {
		_, err := from.Call(t.Context(), b.Addr(), &transport.Request{Kind: transport.AdminRequest, Group: "g", From: "a", To: "b"})
		return err
	}

	require.ErrorIs(t, call(listen("a", "--cluster=")), transport.ErrNoMember, "the certificates are accepted")
	require.ErrorContains(t, call(listen("a", "--cluster=queue")), "the group has no cluster id")
	require.Contains(t, ctl(t, cli.ExitFailed, "cert", "member", dir, "--authority", authority, "--id", "a", "--host", "a"),
		"--cluster= if they set none")
}
