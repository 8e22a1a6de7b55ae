package repair

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/operate/balance"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

func TestTheRouteFollowsARecoveryFromAShorterLog(t *testing.T) {
	s := directory.New()
	m := &Loop{Options: Options{
		Read: func(f func(*directory.State)) { f(s) },
		Propose: func(_ context.Context, c directory.Command) error {
			return s.Apply(s.Index+1, &c, new(directory.Changes))
		},
	}}
	require.NoError(t, m.Propose(t.Context(), directory.Command{Adopt: &directory.Adopt{
		Name: "g", ID: "g", Replicas: []raft.PeerID{"a"}, Voters: 1, Conf: 1, Limit: 1,
	}}))
	routeAfter := func(leader raft.PeerID, term raft.Term, index raft.Index) []raft.PeerID {
		view := balance.Group{ID: "g", Term: term, Index: index, Members: []balance.Member{{ID: leader}}}
		require.NoError(t, m.reassign(t.Context(), []balance.Group{view}))
		return m.record("g").Replicas
	}
	require.Equal(t, []raft.PeerID{"b"}, routeAfter("b", 2, 50))
	require.Equal(t, []raft.PeerID{"c"}, routeAfter("c", 9, 10))
	require.Equal(t, []raft.PeerID{"c"}, routeAfter("b", 2, 60), "the side that was given up")
}
