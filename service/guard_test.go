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

func TestWithoutAPasswordTheStartWarnsOfProxies(t *testing.T) {
	for password, warns := range map[string]bool{
		"": true, "secret": false, "secret # the new one": true,
	} {
		var log bytes.Buffer
		s, _ := listen(t, Config{Password: password})
		s.config.Node.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s.HandleAdmin(func(...admin.Option) http.Handler { return http.NotFoundHandler() })
		require.Equal(t, warns, bytes.Contains(log.Bytes(), []byte("WARN")), log.String())
		require.Equal(t, warns, bytes.Contains(log.Bytes(), []byte("Q_PASSWORD")))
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
