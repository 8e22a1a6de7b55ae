package service

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/client"
	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

func TestARouteGetsTheSameErrorAsOtherCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		add, get := counterSteps(t, new(int))
		g := rafttest.New(t, 1, func() fsm.StateMachine { return rowless{} })
		n := g.Node(g.Leader())
		check := func(name string, first, call step) {
			want := tooLate(t.Context(), call)
			require.Equal(t, raft.NotAppended, raft.OutcomeOf(want), name)
			throughServer(t, httptest.NewRequest("POST", "/", nil), func(_ http.ResponseWriter, r *http.Request) {
				require.NoError(t, first(r.Context()))
				got := tooLate(r.Context(), call)
				assert.EqualError(t, got, want.Error(), name)
				assert.ErrorIs(t, got, context.DeadlineExceeded, name)
				assert.Equal(t, raft.NotAppended, raft.OutcomeOf(got), name)
			})
		}
		command := func(ctx context.Context) error { return add(ctx) }
		check("Do", get, command)
		check("query", get, get)
		check("Apply", get, func(ctx context.Context) error {
			_, err := n.Apply(ctx, []byte("row"))
			return err
		})
		check("WaitApplied", command, func(ctx context.Context) error { return n.WaitApplied(ctx, 1<<40) })
		check("ChangePeers", command, func(ctx context.Context) error {
			_, err := n.ChangePeers(ctx, node.SetPriority(g.Leader(), 1))
			return err
		})
	})
}

// A route adds a member, and then stores facts about it. Repeating both is safe, because changes of members are idempotent.
func TestTheClientRepeatsARouteThatHasOnlyChangedMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		add, _ := counterSteps(t, new(int))
		g := rafttest.New(t, 1, func() fsm.StateMachine { return rowless{} })
		isFirst := true
		members := client.New("http://n1")
		members.Base = routeTransport{t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != "POST" {
				return // a probe
			}
			_, err := g.Node(g.Leader()).ChangePeers(r.Context(), node.SetPriority(g.Leader(), 1))
			require.NoError(t, err)
			if isFirst {
				isFirst = false
				Reply(w, 0, tooLate(r.Context(), func(ctx context.Context) error { return add(ctx) }))
				return
			}
			Reply(w, 0, add(r.Context()))
		}}
		r, err := http.NewRequestWithContext(t.Context(), "POST", "/", http.NoBody)
		require.NoError(t, err)
		response, err := members.RoundTrip(r)
		require.NoError(t, err)
		require.Equal(t, 200, statusOf(response, err))
	})
}
