package service

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/typed"
)

func TestOnlyALeaderWithRoomAsksForWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, typed.New[applications]().NewMachine)
		s, slowRoute := &Server{}, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(time.Second) })
		asks := func(h http.Handler, method string) bool {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(method, "/", nil))
			return w.Header().Get(preferredHeader) != ""
		}
		leader := s.withLeaderHint(g.Node(g.Leader()), slowRoute)
		for _, id := range []raft.PeerID{"n1", "n2", "n3"} {
			require.Equal(t, id == g.Leader(), asks(s.withLeaderHint(g.Node(id), slowRoute), "POST"))
		}
		require.False(t, asks(leader, "GET"))

		for range maxPreferredWrites {
			go asks(leader, "POST")
		}
		synctest.Wait()
		require.False(t, asks(leader, "POST"))
		synctest.Wait()
		require.True(t, asks(leader, "POST"))

		s.draining.Store(true)
		require.False(t, asks(leader, "POST"))
	})
}
