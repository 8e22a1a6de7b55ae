package client_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var leading = answer(200, "done", "Raft-Preferred", "true")

// spread sends six requests, which may fail, and returns how many attempts each host got.
func (n *network) spread(method string) map[string]int {
	n.take()
	for range 6 {
		_, _ = n.do(n.t.Context(), method, "/", nil)
	}
	hosts := map[string]int{}
	for _, r := range n.take() {
		hosts[r.host]++
	}
	return hosts
}

func TestWritesFollowTheLeaderAndReadsStaySpread(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for _, leader := range []string{"n2", "n1", "n3"} {
			n.set(nil, "n1", "n2", "n3")
			n.set(leading, leader)
			for range 4 { // two reads for each write must not hide the leader
				n.succeed("POST", "/")
				n.succeed("GET", "/")
				n.succeed("GET", "/")
			}
			time.Sleep(time.Minute)
			require.Equal(t, map[string]int{leader: 6}, n.spread("POST"))
			require.Equal(t, map[string]int{"n1": 2, "n2": 2, "n3": 2}, n.spread("GET"))
		}
	})
}

func TestWritesLeaveABusyOrFailingLeader(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for _, trouble := range []http.HandlerFunc{
			answer(200, "busy"), answer(500, "", "Raft-Preferred", "true"), answer(429, "", "Raft-Preferred", "true"), die,
		} {
			n.set(leading, "n1")
			n.spread("POST")
			n.set(trouble, "n1")
			require.Len(t, n.spread("POST"), 3)
		}
	})
}

func TestWritesLeaveALeaderThatRefusesThemAll(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		for _, status := range []int{401, 404} {
			n.set(leading, "n1")
			n.spread("POST")
			n.set(answer(status, "", "Raft-Preferred", "true"), "n1")
			require.GreaterOrEqual(t, n.spread("POST")["n1"], 4, "a few refusals are usual")
			require.Equal(t, map[string]int{"n1": 2, "n2": 2, "n3": 2}, n.spread("POST"))
		}
		n.set(answer(409, "", "Raft-Preferred", "true"), "n1")
		n.spread("POST")
		require.Equal(t, map[string]int{"n1": 6}, n.spread("POST"), "a command's own error says nothing about the leader")
	})
}

func TestNewWritesDoNotAllWaitForAFrozenLeader(t *testing.T) {
	onNetwork(t, func(t *testing.T, n *network) {
		n.set(leading, "n1")
		n.spread("POST")
		n.set(hang, "n1")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 4 {
			go n.do(ctx, "POST", "/", nil)
			time.Sleep(time.Second)
		}
		var hosts []string
		for _, r := range n.take() {
			hosts = append(hosts, r.host)
		}
		require.ElementsMatch(t, []string{"n1", "n1", "n2", "n3"}, hosts)
	})
}
