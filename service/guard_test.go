package service

import (
	"bytes"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
)

func TestStartWarnsOfACommentInThePassword(t *testing.T) {
	for password, warns := range map[string]bool{
		"": false, "secret": false, "secret # the new one": true,
	} {
		var log bytes.Buffer
		s, _ := listen(t, Config{Password: password})
		s.config.Node.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s.HandleAdmin(func(...admin.Option) http.Handler { return http.NotFoundHandler() })
		require.Equal(t, warns, bytes.Contains(log.Bytes(), []byte("WARN")), log.String())
		require.Equal(t, warns, bytes.Contains(log.Bytes(), []byte("Q_PASSWORD")))
	}
}

// These requests come from the service's own user, as do those of a tunnel.
func TestWithoutAPasswordOnlyTheStatusIsServed(t *testing.T) {
	t.Parallel()
	c := onLoopback(t)
	c.Authorize = nil
	url, _ := runBank(t, c)
	awaitStatus(t, 200, url+"/raft/readyz")

	for _, path := range []string{"backup", "backup/done", "restore", "release", "members?remove=n1", "transfer", "snapshot",
		"verify", "debug/pprof/heap", "debug/metrics"} {
		refused := ask("POST", url+"/raft/"+path)
		require.Equal(t, 403, refused.status, path)
		require.Regexp(t, "_PASSWORD=SECRET.*RAFTCTL_HEADER", refused.body, path)
	}
	require.NotEqual(t, 200, ask("GET", url+"/raft/backup").status)
	require.NotEqual(t, 200, ask("GET", url+"/raft/debug/pprof/heap").status)
	const proxied = "X-Forwarded-For: 192.0.2.1"
	for path, viaProxy := range map[string]int{"": 403, "status": 403, "members": 403, "healthz": 200, "readyz": 200} {
		require.Equal(t, 200, ask("GET", url+"/raft/"+path).status, path)
		require.Equal(t, viaProxy, ask("GET", url+"/raft/"+path, proxied).status, path)
	}
}

// Its requests look like those of a proxy that adds no header.
func TestWithoutAPasswordAnotherUserIsRefused(t *testing.T) {
	t.Parallel()
	_, noCurl := exec.LookPath("curl")
	if _, err := exec.LookPath("setpriv"); err != nil || noCurl != nil || runtime.GOOS != "linux" ||
		os.Geteuid() != 0 {
		t.Skip("to run curl as another user needs Linux, root and setpriv")
	}
	s, url := listen(t, Config{})
	mountHost(t, s)
	curl := func(uid, method, path string) string {
		out, err := exec.Command("setpriv", "--reuid", uid, "curl", "-qs", "--noproxy", "*",
			"-X", method, "-w", "%{http_code}", url+path).CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	require.Regexp(t, "200$", curl("0", "GET", "/raft/status"))
	require.Regexp(t, "200$", curl("65534", "GET", "/raft/healthz"))
	require.Regexp(t, "(?s)another user.*Q_PASSWORD.*403$", curl("65534", "GET", "/raft/status"))
	require.Regexp(t, "403$", curl("65534", "POST", "/raft/backup"))
}
