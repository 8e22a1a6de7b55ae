package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
)

func TestInspectMatchesTheRoutes(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	queue, dir, addr := launch.Build(t, "."), t.TempDir(), launch.Addr(t)
	cmd := exec.Command(queue, "--dir", dir, "--http", addr)
	cmd.Env = append(cmd.Environ(), "QUEUE_PASSWORD=secret")
	member := launch.Start(t, "n1", cmd)
	call := func(method, path string) (body []byte) {
		launch.Await(t, method+" "+path, func() error {
			request, _ := http.NewRequest(method, "http://:secret@"+addr+path, nil)
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			body, err = io.ReadAll(response.Body)
			if response.StatusCode != http.StatusOK {
				return fmt.Errorf("%s: %s", response.Status, body)
			}
			return err
		})
		return body
	}
	jobsIn := func(path string) string {
		out, err := exec.Command(queue, "inspect", "state", path).Output()
		require.NoError(t, err)
		var state struct{ Jobs json.RawMessage }
		require.NoError(t, json.Unmarshal(out, &state))
		return string(state.Jobs)
	}
	call("POST", "/jobs?payload=invoice")
	call("POST", "/jobs?payload=%1B%3Cgr%C3%BC%C3%9Fe%3E")
	call("POST", "/claims")
	backup, data := filepath.Join(t.TempDir(), "backup"), call("POST", "/raft/backup")
	require.NoError(t, os.WriteFile(backup, data, 0o600))
	require.JSONEq(t, string(call("GET", "/jobs")), jobsIn(backup))

	call("POST", "/jobs?payload=later")
	call("DELETE", "/jobs/2")
	want := call("GET", "/jobs")
	member.Kill()
	require.JSONEq(t, string(want), jobsIn(dir))

	require.NoError(t, exec.Command(queue, "inspect", "verify", backup).Run())
	require.NoError(t, os.WriteFile(backup, data[:len(data)-1], 0o600))
	verify := exec.Command(queue, "inspect", "verify", backup)
	out, _ := verify.CombinedOutput()
	require.Contains(t, string(out), "truncated")
	require.Equal(t, 1, verify.ProcessState.ExitCode())
}
