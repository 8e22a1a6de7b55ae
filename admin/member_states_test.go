package admin_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// statesAt returns the states of n1, n2 and n3 in the status of n. A dash stands for no state.
func statesAt(t *testing.T, n *node.Node) string {
	var states []string
	for _, m := range send(t, n, "GET /status", nil).body["members"].([]any) {
		states = append(states, strings.Replace(fmt.Sprint(m.(map[string]any)["state"]), "<nil>", "-", 1))
	}
	return strings.Join(states, " ")
}

func TestStatusSaysWhichMembersAreUp(t *testing.T) {
	withGroup(t, func(t *testing.T, g *rafttest.Group) {
		n1, n2 := g.Node("n1"), g.Node("n2")
		require.Equal(t, 200, send(t, n1, "POST /transfer?to=n1", nil, anybody).Code)
		time.Sleep(time.Second)
		require.Equal(t, "up up up", statesAt(t, n1))
		require.Equal(t, "up up -", statesAt(t, n2), "a follower hears only its leader")

		g.Partition([]raft.PeerID{"n1"})
		for range 1000 {
			time.Sleep(10 * time.Millisecond)
			for _, n := range []*node.Node{n2, g.Node("n3")} {
				if n.Status().Leader.ID != "n1" {
					require.NotRegexp(t, "^up", statesAt(t, n), "a new leader has no evidence of n1")
				}
			}
		}
		require.Equal(t, "silent up up", statesAt(t, g.Node(g.Leader())))
		require.Equal(t, "up silent silent", statesAt(t, n1), "without a leader")

		require.NoError(t, n2.Stop(t.Context()))
		require.Equal(t, "- failed -", statesAt(t, n2))
	})
}
