package admin_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/admin"
	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/internal/operate/relay"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
	"github.com/jraft-go/jraft/transport"
)

// press sends a change as a button of the page does, requires its status, and returns the response.
func press(t *testing.T, h http.Handler, code int, url string) string {
	t.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, url, nil)
	r.Header.Set(relay.PageHeader, "true")
	h.ServeHTTP(w, r)
	require.Equal(t, code, w.Code, w.Body)
	return w.Body.String()
}

func TestPageRefusesADemotionThatTheAutopilotUndoes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork(1)
		peers := []raft.Peer{{ID: "n1", Addr: "n1:1", Priority: 1}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
		var pilots []*autopilot.Pilot
		for _, peer := range peers {
			port := network.Transport(peer.Addr)
			defer port.Close()
			p, err := autopilot.Start(t.Context(), node.Options{
				ID: peer.ID, Dir: t.TempDir(), StateMachine: stateless{}, Transport: port, Peers: peers,
				Bootstrap: node.BootstrapIfEmpty, Logger: slog.New(slog.DiscardHandler),
			}, autopilot.Options{})
			require.NoError(t, err)
			defer p.Stop(context.Background())
			pilots = append(pilots, p)
		}
		n1 := pilots[0].Node()
		await := func(what string, holds func() bool) {
			require.Eventually(t, holds, 10*time.Minute, 100*time.Millisecond, what)
		}
		isWell := func() bool { return n1.Health().Leads && n1.Health().Spare == 1 }
		await("n1 leads three voters", isWell)
		leader, follower := admin.PilotHandler(pilots[0], anybody), admin.PilotHandler(pilots[1], anybody)

		const reason = "the autopilot would undo the change (promote n3: the group has 2 voters and should have 3)"
		require.Contains(t, press(t, leader, http.StatusConflict, "/members?demote=n3"), reason+`"`)
		require.Contains(t, press(t, follower, http.StatusConflict, "/members?demote=n3"), reason+". That assumes healthy members")
		require.Contains(t, press(t, leader, http.StatusBadRequest, "/members?demote=n9"), "not a member")

		w := httptest.NewRecorder()
		leader.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/members?demote=n3", nil))
		require.Equal(t, http.StatusOK, w.Code, "raftctl may make the change: %s", w.Body)
		await("the autopilot has undone the change, as predicted", isWell)

		require.NoError(t, pilots[2].Stop(t.Context()))
		await("the leader misses n3", func() bool { return n1.Health().Spare == 0 })
		press(t, leader, http.StatusOK, "/members?demote=n3")
	})
}

func TestPageRefusesATransferThatAPriorityUndoes(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		first, second := g.Leader(), follower(g)
		h := admin.Handler(g.Node(first), anybody)
		press(t, h, http.StatusOK, "/transfer?to="+string(second))
		press(t, h, http.StatusOK, "/members?priority="+string(second)+"=2")

		require.Contains(t, press(t, admin.Handler(g.Node(second), anybody), http.StatusConflict, "/transfer?to="+string(first)),
			"would undo the change, because "+string(second)+" has priority 2")

		require.Equal(t, http.StatusOK, send(t, g.Node(second), "POST /transfer?to="+string(first), nil, anybody).Code)
	})
}
