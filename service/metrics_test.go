package service

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/launch"
)

func TestMetricsAreGuardedAndAnswerFromTheStart(t *testing.T) {
	s, url := listen(t, Config{Password: "secret", Metrics: func(b Backend) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, "%T", b) })
	}})
	scrape := func() string {
		return ask("GET", url+"/raft/metrics", "Authorization: Bearer secret").body
	}
	require.Equal(t, 401, ask("GET", url+"/raft/metrics").status)
	require.Equal(t, "<nil>", scrape())

	ctx, cancel := context.WithCancel(t.Context())
	ended := serve(ctx, s, mountHost(t, s), http.NotFound)
	launch.Await(t, "the Host has metrics", func() error {
		if got := scrape(); got != "*node.Host" {
			return fmt.Errorf("they are of %s", got)
		}
		return nil
	})
	require.Equal(t, 401, ask("GET", url+"/raft/metrics").status)
	cancel()
	require.NoError(t, <-ended)
}

func TestTheScrapersPasswordOpensOnlyTheMetrics(t *testing.T) {
	file := filepath.Join(t.TempDir(), "metrics")
	require.NoError(t, os.WriteFile(file, []byte("scraper\n"), 0o600))
	t.Setenv("JRAFT_METRICS_PASSWORD_FILE", file)
	s, url := listen(t, Config{Password: "secret", MetricsPassword: parse(t).MetricsPassword,
		Metrics: func(Backend) http.Handler {
			return http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		}})
	mountHost(t, s)
	for password, want := range map[string][2]int{
		"scraper": {200, 401}, "secret": {200, 200}, "": {401, 401}, "other": {401, 401},
	} {
		header := "Authorization: Bearer " + password
		require.Equal(t, want, [2]int{ask("GET", url+"/raft/metrics", header).status,
			ask("GET", url+"/raft/status", header).status}, password)
		require.Equal(t, want[1], ask("POST", url+"/raft/debug/pprof/heap", header).status, password)
	}
}
