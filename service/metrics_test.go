package service

import (
	"context"
	"fmt"
	"net/http"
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
