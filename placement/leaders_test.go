package placement_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// withLeadersOnA runs a test with four groups on a, b and c, which are all led by a.
func withLeadersOnA(t *testing.T, test func(*testing.T, *fleet)) {
	withFleet(t, 4, func(t *testing.T, f *fleet) {
		for g := range f.written {
			_, err := f.Leader(g).TransferLeadership(t.Context(), "a")
			require.NoError(t, err)
		}
		settle()
		test(t, f)
	})
}

func TestRebalanceOfLeadersSkipsAGroupWithoutOne(t *testing.T) {
	slow.Test(t)
	withLeadersOnA(t, func(t *testing.T, f *fleet) {
		for _, id := range []raft.PeerID{"b", "c"} {
			require.NoError(t, f.Member(id, "g0").Stop(t.Context()))
		}
		for f.Leader("g0") != nil {
			settle()
		}
		settle()

		plan := f.must(f.RebalanceLeaders(t.Context()))
		require.Len(t, plan.Skipped, 1)
		require.Equal(t, raft.GroupID("g0"), plan.Skipped[0].Group)
		require.Contains(t, plan.Skipped[0].Reason, "it has no leader")
		require.ErrorContains(t, f.Run(t.Context(), plan, nil), "2 of 2 steps are done, but the plan has skipped 1")
	})
}

func TestRebalanceOfLeadersGoesOnAfterAFailedTransfer(t *testing.T) {
	slow.Test(t)
	withLeadersOnA(t, func(t *testing.T, f *fleet) {
		plan := f.must(f.RebalanceLeaders(t.Context()))
		require.Len(t, plan.Steps, 2)
		failing, other := plan.Steps[0], plan.Steps[1]
		operator := f.through(func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPost && strings.Contains(r.URL.String(), string(failing.Group)) {
				return nil, errors.New("the request is lost")
			}
			return f.RoundTrip(r)
		})
		operator.Parallel = 1

		require.ErrorContains(t, operator.Run(t.Context(), plan, nil), "the request is lost")
		require.Equal(t, raft.PeerID("a"), f.Leader(failing.Group).Status().ID)
		require.Equal(t, other.To, f.Leader(other.Group).Status().ID)
	})
}
