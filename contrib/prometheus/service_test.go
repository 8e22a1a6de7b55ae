package prometheus_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	raftprom "github.com/jraft-go/jraft/contrib/prometheus"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

func TestHandler(t *testing.T) {
	config := service.Config{Metrics: raftprom.Handler}
	scrape := func(b service.Backend) string {
		w := httptest.NewRecorder()
		config.Metrics(b).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
		require.Contains(t, w.Body.String(), "go_goroutines")
		return w.Body.String()
	}
	require.NotContains(t, scrape(nil), "jraft_")

	const alive = `jraft_problem\{.*problem="failed"` // see the alert RaftAllMembersGone
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 1, func() fsm.StateMachine { return empty{} })
		require.Regexp(t, alive, scrape(g.Node("n1")))

		port := transport.NewNetwork(1).Transport("n1:1")
		defer port.Close()
		host := node.HostOptions{ID: "n1", Dir: t.TempDir(), Transport: port}
		c, err := cluster.Start(t.Context(), host, typed.New[struct{ Count int }](),
			cluster.Options{Seeds: []string{"n1:1"}, Replicas: 1, Admit: autopilot.AdmitAll})
		require.NoError(t, err)
		defer c.Stop(context.Background())
		require.Regexp(t, alive, scrape(c))
		require.Contains(t, scrape(c), "jraft_cluster_healthy")
		require.Contains(t, scrape(c.Host()), "jraft_host_groups")
		require.NoError(t, c.Create(t.Context(), "tenant"))
		require.Regexp(t, `jraft_archive_since_timestamp_seconds\{.*\} 0\n`, scrape(c))
		require.NotContains(t, scrape(g.Node("n1")), "jraft_archive_since")

		everybody := admin.WithAuthorize(func(*http.Request) error { return nil })
		for b, routes := range map[service.Backend]http.Handler{
			g.Node("n1"): admin.Handler(g.Node("n1"), everybody), c: admin.ClusterHandler(c, everybody),
		} {
			const lastBackup = `jraft_last_backup_timestamp_seconds\{.*\} `
			require.Regexp(t, lastBackup+"0\n", scrape(b))
			now := fmt.Sprintln(float64(time.Now().Unix()))
			routes.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/backup/done", nil))
			require.Regexp(t, lastBackup+regexp.QuoteMeta(now), scrape(b))
		}
	})
}
