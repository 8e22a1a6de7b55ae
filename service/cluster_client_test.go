package service

import (
	"context"
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/net/leaderheader"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/typed"
)

// runRelease runs a process whose records are of type R, and returns its URL.
func runRelease[R any](t *testing.T, c *Config) string {
	app := typed.New[struct{ Count int }]()
	get := typed.Query(app, "get", func(*struct{ Count int }, int) (record R, _ error) { return record, nil })
	count := typed.Query(app, "count", func(s *struct{ Count int }, _ int) (int, error) { return s.Count, nil })
	routes := func(process *cluster.Cluster, mux *http.ServeMux) {
		mux.HandleFunc("PUT /acme", func(w http.ResponseWriter, r *http.Request) {
			Reply(w, "created", process.Create(r.Context(), "acme"))
		})
		mux.HandleFunc("GET /record", func(w http.ResponseWriter, r *http.Request) {
			record, err := get.Do(r.Context(), process.Group("acme"), 0)
			Reply(w, record, err)
		})
		mux.HandleFunc("GET /count/{how}", func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Process", string(c.Node.ID))
			switch n, err := count.Do(r.Context(), process.Group("acme"), 0); {
			case err != nil || r.PathValue("how") == "reply":
				Reply(w, n, err)
			case r.PathValue("how") == "write":
				_, _ = io.WriteString(w, "0")
			case r.PathValue("how") == "flush":
				w.(http.Flusher).Flush()
			}
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- RunCluster(ctx, c, app, routes) }()
	t.Cleanup(func() { cancel(); require.NoError(t, <-ended) })
	awaitStatus(t, 200, "http://"+c.HTTP+"/raft/readyz")
	return "http://" + c.HTTP
}

func TestClientOfAClusterWithACanary(t *testing.T) {
	slow.Test(t)
	t.Parallel()
	first := onLoopback(t, "--id=n1", "--voters=1", "--drain=0")
	second := onLoopback(t, "--id=n2", "--voters=1", "--drain=0", "--seeds="+first.Addr)
	first.Autopilot.Seeds, first.Node.Bootstrap = []string{first.Addr}, node.BootstrapIfEmpty
	holder := runRelease[struct{ Size int }](t, first)
	require.Equal(t, 200, ask("PUT", holder+"/acme").status)
	canary := runRelease[struct{ Size, Owner int }](t, second)
	awaitStatus(t, 501, canary+"/record")

	t.Run("no read fails", func(t *testing.T) {
		c := &http.Client{Transport: client.New(holder, canary)}
		defer c.CloseIdleConnections()
		for range 4 {
			_, err := client.Call[struct{}](t.Context(), c, "GET", "/record", nil)
			require.NoError(t, err)
		}
	})
	t.Run("a route that has called the group names its leader", func(t *testing.T) {
		for path, leader := range map[string]string{
			"/count/reply": "n1", "/count/write": "n1", "/count/flush": "n1", "/count/nothing": "n1", "/unknown": "",
		} {
			launch.Await(t, path+" names the leader", func() error {
				r, _ := http.NewRequestWithContext(t.Context(), "GET", canary+path, nil)
				r.Header.Set(leaderheader.Name, "acme")
				r.Close = true
				response, err := http.DefaultClient.Do(r)
				require.NoError(t, err)
				defer response.Body.Close()
				if response.StatusCode >= 500 {
					return errors.New(response.Status)
				}
				require.Equal(t, leaderheader.Format(leaderheader.TagOf("n2"), leaderheader.TagOf(leader)), response.Header.Get(leaderheader.Name))
				return nil
			})
		}
	})
	t.Run("requests go to the leader", func(t *testing.T) {
		transport := client.New(holder, canary)
		transport.GroupOf = func(*http.Request) string { return "acme" }
		defer transport.CloseIdleConnections()
		launch.Await(t, "the leader gets all requests", func() error {
			for range 6 {
				response, err := (&http.Client{Transport: transport}).Get("/count/reply")
				require.NoError(t, err)
				require.NoError(t, response.Body.Close())
				require.Empty(t, response.Header.Get(leaderheader.Name))
				if response.Header.Get("Process") != "n1" {
					return errors.New("a request has gone to the canary")
				}
			}
			return nil
		})
	})
}
