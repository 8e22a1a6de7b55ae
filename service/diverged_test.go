package service

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestReplyLetsAClientLeaveADivergedMember(t *testing.T) {
	for outcome, want := range map[raft.Outcome]int{
		raft.NotAppended: http.StatusServiceUnavailable, raft.Committed: http.StatusGatewayTimeout,
	} {
		status, header, _ := Status(&raft.Error{Op: "apply", Outcome: outcome, Err: raft.ErrDiverged})
		require.Equal(t, want, status)
		require.Empty(t, header.Get(finalHeader))
	}
}

func TestAWriteLeavesAMemberThatHasDiverged(t *testing.T) {
	behindBalancer(t, func(t *testing.T, b *balanced) {
		c := b.client()
		b.warmUp(c)
		// Only the state of n1 gets this command.
		b.Machine("n1").Apply(raft.Entry{Index: b.Node("n1").Status().Applied, Time: time.Now(), Data: pinNote.Encode("wrong")})
		v, err := b.Node("n2").Verify(t.Context())
		require.NoError(t, err)
		require.Equal(t, []raft.PeerID{"n1"}, v.Diverged)

		require.Equal(t, 200, statusOf(c.Post("/note", "", nil)))

		require.False(t, b.servers[0].probe(t.Context(), "/readyz").OK)
		require.EqualValues(t, 1, b.Node("n2").Metrics().Commands["pin"].Calls)
	})
}
