package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// tallyBelow panics with an error after which a call would otherwise try the next replica.
var tallyBelow = typed.Query(tallyApp, "below", func(s *tally, limit int) (int, error) {
	if s.Sum >= limit {
		panic(raft.ErrNotLeader)
	}
	return s.Sum, nil
})

func requireFinalPanic(t *testing.T, err error) {
	t.Helper()
	require.ErrorContains(t, err, "panicked on process")
	require.NotContains(t, err.Error(), raft.ErrNotLeader.Error(), "the panic's value")
	require.ErrorIs(t, err, callerr.ErrFinal)
	require.NotErrorIs(t, err, raft.ErrNotLeader)
	require.Equal(t, raft.NotAppended, raft.OutcomeOf(err))
}

func TestAQueryThatPanicsIsAFinalErrorOnEveryProcess(t *testing.T) {
	slow.Test(t)
	withRoutes(t, func(t *testing.T, r *routes) {
		for _, c := range []*Cluster{r.leader, r.follower, r.outsider} {
			g := c.Group("acme")
			for _, mode := range []node.ReadMode{node.ReadIndex, node.Stale} {
				_, err := tallyBelow.Do(r.minute(), g, 0, node.Mode(mode))
				requireFinalPanic(t, err)
			}

			var last error
			for _, last = range tallyBelow.Watch(r.minute(), g, r.sum(c)+1) {
				if last == nil {
					r.add(c, 1)
				}
			}
			requireFinalPanic(t, last)

			_, err := tallyBelow.Do(r.minute(), g, 100, node.MaxStale(-1))
			require.ErrorIs(t, err, callerr.ErrFinal)
			_, err = g.Apply(r.minute(), []byte("no command"))
			require.ErrorIs(t, err, callerr.ErrFinal)
		}
		require.Equal(t, 3, r.sum(r.outsider), "the group goes on")
	})
}

var tallyAudit = typed.Command(tallyApp, "audit", func(*tally, raft.Entry, int) (int, error) { panic("a secret") })

func TestNoProcessTellsTheValueOfACommandsPanic(t *testing.T) {
	slow.Test(t)
	withRoutes(t, func(t *testing.T, r *routes) {
		for _, c := range []*Cluster{r.leader, r.follower, r.outsider} {
			_, err := tallyAudit.Do(r.minute(), c.Group("acme"), 0)
			require.ErrorContains(t, err, `"audit" would panic`)
			require.NotContains(t, err.Error(), "a secret")
		}
	})
}

func TestNoOtherReplicaIsTriedAfterAFinalError(t *testing.T) {
	require.True(t, mayMoveOn(raft.ErrNotLeader))
	require.False(t, mayMoveOn(callerr.Final(raft.ErrNotLeader)))
}
