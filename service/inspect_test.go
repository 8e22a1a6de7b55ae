package service

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/snapshot"
)

// stdoutOf returns what run prints. Tests that use it must not be parallel.
func stdoutOf(t *testing.T, run func() error) (string, error) {
	out, err := os.Create(filepath.Join(t.TempDir(), "stdout"))
	require.NoError(t, err)
	defer out.Close()
	notes, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	require.NoError(t, err)
	defer notes.Close()
	defer func(stdout, stderr *os.File) { os.Stdout, os.Stderr = stdout, stderr }(os.Stdout, os.Stderr)
	os.Stdout, os.Stderr = out, notes
	failure := run()
	text, err := os.ReadFile(out.Name())
	require.NoError(t, err)
	return string(text), failure
}

func TestInspectNamesAGroupOfACluster(t *testing.T) {
	c := onLoopback(t, "--election-timeout=200ms")
	url, stop := runAccounts(t, c)
	awaitStatus(t, 200, url+"/raft/readyz")
	require.Equal(t, 200, ask("PUT", url+"/accounts/ann").status)
	require.Equal(t, "5", ask("POST", url+"/accounts/ann?key=a").body)
	stop()

	// With these settings no member could start.
	inspecting := parse(t, "--witness", "--seeds=,", "inspect", "state", c.Node.Dir, "--group", "ann")
	for _, run := range []func() error{
		func() error { return RunCluster(t.Context(), inspecting, bank, nil) },
		func() error { return Run(t.Context(), inspecting, bank, nil) },
	} {
		state, err := stdoutOf(t, run)
		require.NoError(t, err)
		require.JSONEq(t, `{"Balance":5}`, state)
	}
	// A recovered backup has the group's name, as those of raftctl do.
	recovered, err := stdoutOf(t, func() error {
		return Run(t.Context(), parse(t, "inspect", "state", c.Node.Dir, "--group", "ann", "--backup", "-"), bank, nil)
	})
	require.NoError(t, err)
	_, group, err := snapshot.OwnerOfExport(strings.NewReader(recovered))
	require.NoError(t, err)
	require.EqualValues(t, "ann", group)

	require.ErrorContains(t, RunMachine(t.Context(), inspecting, fragile{}, nil), "package typed")
	require.Equal(t, exitConfig, ExitCode(Run(t.Context(), parse(t, "inspect", "verify"), bank, nil)))
}

func TestProgramKeepsItsOwnArguments(t *testing.T) {
	t.Parallel()
	url, _ := runBank(t, onLoopback(t, "inspect", "orders"))
	awaitStatus(t, 200, url+"/raft/readyz")
}
