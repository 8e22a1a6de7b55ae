package main

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// client sends requests to a group of one member, which runs in the virtual time of a synctest bubble.
type client struct {
	t    *testing.T
	http http.Handler
}

func newClient(t *testing.T) client {
	store := &store{}
	network := transport.NewNetwork(1).Transport("n1:1")
	t.Cleanup(func() { _ = network.Close() })
	n, err := node.Start(node.Options{
		ID: "n1", Dir: t.TempDir(), StateMachine: store, Version: versionAppend,
		Peers:     []raft.Peer{{ID: "n1", Addr: "n1:1"}},
		Transport: network, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	require.NoError(t, err)
	t.Cleanup(func() { _ = n.Stop(context.Background()) })
	a, mux := &api{node: n, store: store, running: t.Context()}, http.NewServeMux()
	a.routes(mux)
	go a.expire()
	return client{t, mux}
}

// do sends a request with headers "Name: value", and returns status and body.
func (c client) do(method, path, body string, headers ...string) (int, string) {
	r := httptest.NewRequest(method, path, strings.NewReader(body))
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Set(name, value)
	}
	w := httptest.NewRecorder()
	c.http.ServeHTTP(w, r)
	answer, err := io.ReadAll(w.Result().Body)
	require.NoError(c.t, err)
	return w.Code, strings.TrimSpace(string(answer))
}

// put sets a key that must have the version that the headers ask for, and returns the new version.
func (c client) put(path, body string, headers ...string) string {
	c.t.Helper()
	code, version := c.do("PUT", path, body, headers...)
	require.Equal(c.t, 200, code, version)
	return version
}

func (c client) refuses(want int, method, path string, headers ...string) {
	c.t.Helper()
	code, body := c.do(method, path, "", headers...)
	require.Equal(c.t, want, code, body)
}

func TestConditions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t)
		first := c.put("/kv/a", "red", "If-None-Match: *")
		c.refuses(412, "PUT", "/kv/a", "If-None-Match: *")
		c.put("/kv/a", "blue", `If-Match: "`+first+`"`)
		c.refuses(412, "PUT", "/kv/a", "If-Match: "+first)
		c.refuses(412, "DELETE", "/kv/a", "If-Match: "+first)
		c.refuses(400, "PUT", "/kv/a", "If-Match: red")
		_, value := c.do("GET", "/kv/a", "")
		require.Equal(t, "blue", value)
		c.refuses(200, "DELETE", "/kv/a")
		c.refuses(404, "GET", "/kv/a")
		c.put("/kv/a", "") // an empty value is one
		c.refuses(200, "GET", "/kv/a")
	})
}

func TestAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t)
		require.Eventually(t, func() bool { // the group takes a moment to reach the version
			code, _ := c.do("PATCH", "/kv/a", "red")
			return code == 200
		}, time.Minute, 10*time.Millisecond)
		for body, want := range map[string]int{"dish": 200, "": 200, strings.Repeat("x", maxValue): 400} {
			code, _ := c.do("PATCH", "/kv/a", body)
			require.Equal(t, want, code)
		}
		_, value := c.do("GET", "/kv/a", "")
		require.Equal(t, "reddish", value)
	})
}

// TestRepeatedRequest: a request that is sent again counts once, also if others came in between.
func TestRepeatedRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t)
		_, session := c.do("POST", "/session", "")
		version := c.put("/kv/a", "red", "Idempotency-Key: "+session+"/1")
		c.put("/kv/a", "blue")
		require.Equal(t, version, c.put("/kv/a", "red", "Idempotency-Key: "+session+"/1"))
		_, value := c.do("GET", "/kv/a", "")
		require.Equal(t, "blue", value)
		c.refuses(409, "PUT", "/kv/a", "Idempotency-Key: unknown")
	})
}

func TestWatchAndExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t)
		created := make(chan string)
		go func() {
			_, value := c.do("GET", "/kv/a?watch=0", "")
			created <- value
		}()
		synctest.Wait() // the watch has begun
		version := c.put("/kv/a?ttl=10ms", "red")
		require.Equal(t, "red", <-created)
		c.refuses(404, "GET", "/kv/a?watch="+version)
		c.refuses(400, "PUT", "/kv/a?ttl=soon")
	})
}

func TestOnlyThePasswordChangesTheGroup(t *testing.T) {
	try := func(method, password string) error {
		r := httptest.NewRequest(method, "/members", nil)
		r.SetBasicAuth("", password)
		return authorize(r)
	}
	t.Setenv("KV_PASSWORD", "secret")
	require.NoError(t, try("GET", ""))
	require.NoError(t, try("POST", "secret"))
	require.ErrorIs(t, try("POST", "guess"), admin.ErrPassword)
	bearer := httptest.NewRequest("POST", "/bootstrap", nil)
	bearer.Header.Set("Authorization", "Bearer secret")
	require.NoError(t, authorize(bearer))
	t.Setenv("KV_PASSWORD", "")
	require.ErrorIs(t, try("POST", ""), admin.ErrPassword)
}
