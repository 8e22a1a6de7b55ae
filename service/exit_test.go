package service

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAWrongSettingHasItsOwnExitCode(t *testing.T) {
	codes := func(args ...string) [2]int {
		return [2]int{
			ExitCode(Run(t.Context(), onLoopback(t, args...), bank, bankRoutes)),
			ExitCode(RunCluster(t.Context(), onLoopback(t, args...), bank, accountRoutes)),
		}
	}
	wrong := [2]int{exitConfig, exitConfig}
	require.Equal(t, wrong, codes("--drain=-1s"))
	require.Equal(t, wrong, codes("--election-timeout=-1s"))
	require.Equal(t, wrong, codes("--id=n1", "--seeds=127.0.0.1:1", "--voters=2"))

	busy, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer busy.Close()
	require.Equal(t, [2]int{1, 1}, codes("--addr", busy.Addr().String(), "--id=n1", "--seeds", busy.Addr().String()))

	t.Setenv(statefulSetVariable, "true")
	require.Equal(t, wrong, codes())
}

func TestThePasswordMayBeInAFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	t.Setenv("JRAFT_PASSWORD_FILE", file)
	require.ErrorIs(t, parse(t).complete(), os.ErrNotExist)
	require.NoError(t, os.WriteFile(file, []byte("\n"), 0o600))
	require.ErrorContains(t, parse(t).complete(), "is empty")

	require.NoError(t, os.WriteFile(file, []byte("secret\n"), 0o600))
	s, url := listen(t, *parse(t))
	mountHost(t, s)
	require.Equal(t, 401, ask("GET", url+"/raft/status").status)
	require.Equal(t, 200, ask("GET", url+"/raft/status", "Authorization: Bearer secret").status)

	require.NoError(t, os.WriteFile(file, []byte("\xff\xfep\x00\xe4\x00\r\x00\n\x00"), 0o600))
	require.Equal(t, "pä\n", parse(t).Password, "Windows PowerShell writes UTF-16")

	t.Setenv("JOB_QUEUE_PASSWORD", "other")
	require.Equal(t, "other", parse(t).Password)
}
