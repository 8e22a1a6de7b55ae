package manual

import (
	"context"
	"flag"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/internal/test/launch"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/service"
)

// This file has the code of docs/service/HTTP.md.

func serveCounter(ctx context.Context, config *service.Config) error {
	// readme:begin
	machine := &counter{}
	return service.RunMachine(ctx, config, machine, func(n *node.Node, mux *http.ServeMux) {
		mux.HandleFunc("POST /count", func(w http.ResponseWriter, r *http.Request) {
			result, err := n.Apply(r.Context(), addOne) // a retry is applied once
			service.Reply(w, result.Value, err)
		})
		mux.HandleFunc("GET /count", func(w http.ResponseWriter, r *http.Request) {
			total, err := node.Query(r.Context(), n, machine.Value)
			service.Reply(w, total, err)
		})
	})
	// readme:end
}

// losesFirstReply drops the reply to the first write that has succeeded, as a leader does that crashes at that moment.
type losesFirstReply struct{ lost bool }

func (l *losesFirstReply) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && r.Method == http.MethodPost && response.StatusCode == http.StatusOK && !l.lost {
		l.lost = true
		response.Body.Close()
		return nil, http.ErrHandlerTimeout
	}
	return response, err
}

func TestServerAndClient(t *testing.T) {
	slow.Test(t)
	flags, addr := flag.NewFlagSet("counter", flag.ContinueOnError), launch.Addr(t)
	config := service.Flags(flags, service.Config{Name: "counter", Node: node.Options{Logger: logtest.Logger(t)}})
	require.NoError(t, flags.Parse([]string{"--addr", launch.Addr(t), "--http", addr, "--dir", t.TempDir()}))
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- serveCounter(ctx, config) }()
	defer func() {
		stop()
		require.NoError(t, <-stopped)
	}()

	urls := []string{"http://" + launch.Addr(t), "http://" + addr} // the first member is down
	members := client.New(urls...)                                 // such as "https://10.0.0.1:8080"
	c := &http.Client{Transport: members}
	total, err := client.Call[int64](ctx, c, "POST", "/count", nil)
	require.NoError(t, err)
	require.EqualValues(t, 1, total)

	network := &losesFirstReply{}
	members = client.New(urls...)
	members.Base = network
	c = &http.Client{Transport: members}
	total, err = client.Call[int64](ctx, c, "POST", "/count", nil)
	require.NoError(t, err)
	require.True(t, network.lost)
	require.EqualValues(t, 2, total)
	total, err = client.Call[int64](ctx, c, "GET", "/count", nil)
	require.NoError(t, err)
	require.EqualValues(t, 2, total)
}
