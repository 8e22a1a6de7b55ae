package main

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/cmd/raftctl/internal/cli"
	"github.com/jraft-go/jraft/internal/net/certs/certstest"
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
