package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDemo(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	require.NoError(t, runDemo(t.Context(), &out, []string{"--shards", "4"}), &out)
	require.Contains(t, out.String(), "n4 has 3 replicas and leads 1")
	require.Contains(t, out.String(), "Nothing is lost.")
}

// clusterWithOneShard returns a cluster without processes, and a context that ends if a process exits unexpectedly.
func clusterWithOneShard(t *testing.T) (context.Context, *cluster) {
	ctx, fail := context.WithCancelCause(t.Context())
	c, err := newCluster(1, fail)
	require.NoError(t, err)
	t.Cleanup(func() {
		c.close()
		require.NoError(t, os.RemoveAll(c.dir))
	})
	return ctx, c
}

func TestProcessWithoutAReplicaServesTheShard(t *testing.T) {
	t.Parallel()
	ctx, c := clusterWithOneShard(t)
	require.NoError(t, c.extend(4))
	for _, p := range c.Processes {
		require.NoError(t, c.start(p, "--bootstrap"))
	}
	n4 := c.Processes[3]
	call := func(method, path, body string) (answer response) {
		require.NoError(t, retry(ctx, func(ctx context.Context) (err error) {
			answer, err = send(ctx, method, "http://"+n4.HTTP+path, []byte(body), nil)
			if answer.code >= http.StatusInternalServerError {
				return errors.New(string(answer.body))
			}
			return err
		}))
		return answer
	}

	require.Equal(t, http.StatusNoContent, call("PUT", "/kv/a%2Fb", "").code)
	require.Equal(t, response{http.StatusOK, []byte{}}, call("GET", "/kv/a%2Fb", ""))
	require.Equal(t, http.StatusBadRequest, call("PUT", "/kv/%ff", "").code)
	require.Equal(t, http.StatusUnauthorized, call("POST", "/raft/placement/start", "").code)

	call("PUT", "/kv/k", valueOf("k"))
	require.NoError(t, verify(t.Context(), c.Processes, []string{"k"}))
	call("DELETE", "/kv/k", "")
	require.ErrorContains(t, verify(t.Context(), c.Processes, []string{"k"}), "the key k is lost")

	late := &server{layout: c.layout}
	require.NoError(t, late.checkFirstStart(t.Context()))
	late.layout.Processes = c.Processes[1:] // other founders
	require.ErrorContains(t, late.checkFirstStart(t.Context()), "the cluster exists already")
}

func TestWaitEndsWhenAProcessCannotStart(t *testing.T) {
	t.Parallel()
	ctx, c := clusterWithOneShard(t)
	require.NoError(t, c.extend(3))
	taken, err := net.Listen("tcp", c.Processes[0].Raft)
	require.NoError(t, err)
	defer taken.Close()

	require.NoError(t, c.start(c.Processes[0], "--bootstrap"))

	require.ErrorContains(t, newLoad(ctx, c.layout).awaitWrites(ctx, c.Processes[0]), "n1.log")
}
