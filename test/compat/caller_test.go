package compat

import (
	"os/exec"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

// TestLongClientsAcrossReleases lets each version's package client call the other's servers, with and without the
// program's own header Raft-Group. Another group answers at one of the addresses, and must get no write.
func TestLongClientsAcrossReleases(t *testing.T) {
	long(t)
	old, current := lastRelease.source(t).buildTestdata(t, ".", "caller"), checkout(t).buildTestdata(t, ".", "caller")
	for _, pair := range [][2]string{{old, current}, {current, old}, {current, current}} {
		addrs := launch.Addrs(t, 3)
		serve := exec.Command(pair[1], append([]string{"serve"}, addrs...)...)
		serve.Dir = t.TempDir()
		server := launch.Start(t, "server", serve)
		server.AwaitLog("serving")
		want := slices.Concat(slices.Repeat([]string{"own[]"}, 6), slices.Repeat([]string{"own[orders]"}, 6))
		require.Equal(t, want, lines(output(t, ".", pair[0], append([]string{"call"}, addrs...)...)))
		server.Kill()
		require.NotContains(t, server.Log(), "POST on stranger")
	}
}
