package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

func TestARetryOnAnotherMemberCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, app.NewMachine)
		request := func(member raft.PeerID, method, key string) string {
			mux, w := http.NewServeMux(), httptest.NewRecorder()
			routes(g.Node(member), mux)
			r := httptest.NewRequest(method, "/visits/home", nil)
			r.Header.Set("Idempotency-Key", key)
			mux.ServeHTTP(w, r)
			return w.Body.String()
		}
		require.Equal(t, "1\n", request("n1", "POST", "a"))
		require.Equal(t, "1\n", request("n2", "POST", "a"))
		require.Equal(t, "2\n", request("n2", "POST", "b"))
		require.Equal(t, "2\n", request("n3", "GET", ""))
	})
}
