package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/service"
	"github.com/jraft-go/jraft/transport"
)

// serve serves the routes of a group of one until the test ends, and returns their URL. A bare mux would not do, because it is
// the server that gives a request's key to its commands.
func serve(t *testing.T) string {
	quiet, link := slog.New(slog.DiscardHandler), transport.NewNetwork(1).Transport("n1:1")
	n, err := node.Start(node.Options{ID: "n1", Dir: t.TempDir(), Peers: []raft.Peer{{ID: "n1", Addr: "n1:1"}},
		Transport: link, StateMachine: app.NewMachine(), Logger: quiet})
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, errors.Join(n.Stop(context.Background()), link.Close())) })

	config := service.Config{Name: "visits", HTTP: "127.0.0.1:0", Node: node.Options{Logger: quiet}}
	server, err := config.ListenHTTP()
	require.NoError(t, err)
	mux, served := http.NewServeMux(), make(chan error)
	routes(n, mux)
	ctx, stop := context.WithCancel(context.Background())
	go func() { served <- server.Serve(ctx, n, mux) }()
	t.Cleanup(func() {
		stop()
		assert.NoError(t, <-served)
	})
	return strings.TrimSuffix(strings.TrimSuffix(server.AdminURL(), "/"), "/raft")
}

func TestARetryCountsOnce(t *testing.T) {
	url := serve(t) + "/visits/home"
	request := func(method, key string) (status int, body string) {
		r, err := http.NewRequestWithContext(t.Context(), method, url, nil)
		require.NoError(t, err)
		r.Header.Set("Idempotency-Key", key)
		r.Close = true
		response, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return response.StatusCode, string(text)
	}
	for status := 0; status != http.StatusOK; time.Sleep(10 * time.Millisecond) {
		status, _ = request("GET", "")
	}

	for _, c := range []struct{ method, key, want string }{
		{"POST", "a", "1\n"}, {"POST", "a", "1\n"}, {"POST", "b", "2\n"}, {"GET", "", "2\n"},
	} {
		_, body := request(c.method, c.key)
		require.Equal(t, c.want, body, "%s with the key %q", c.method, c.key)
	}
}
