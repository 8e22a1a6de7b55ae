package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

// The commands are those of README.md.
func TestFourthMemberJoins(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 3)
	_, err := g.client.IncrementAndGet(t.Context(), &request{Delta: 5})
	require.NoError(t, err)
	addr, admin := launch.Addr(t), launch.Addr(t)
	flags := []string{"--id", "n4", "--dir", "data/n4", "--tls", "tls/n4", "--trust", "tls/app/ca.crt", "--admin", admin, "serve"}
	out, err := g.command(flags...).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "--addr unless it is in --peers")

	g.raftctl("cert member tls/n4 --authority members.pem --cluster counter --id n4 --host 127.0.0.1")
	launch.Start(t, "n4", g.command(append([]string{"--addr", addr}, flags...)...)).AwaitLog("serves on")
	require.Contains(t, g.raftctl("add n4="+addr), "n4 (voter)")

	// A client that knows only the first members is served when n4 leads.
	g.raftctl("transfer n4")
	out, err = g.command("--tls", "tls/app", "--trust", "tls/n1/ca.crt", "get").Output()
	require.NoError(t, err)
	require.Equal(t, "5\n", string(out))
}
