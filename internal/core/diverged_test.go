package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// name appends a result of a comparison.
func (m *member) name(diverged ...raft.PeerID) {
	next := m.configuration().Clone()
	next.Verification = raft.Verification{Index: m.box.Commit(), Diverged: diverged}
	m.appendConfiguration(next)
	m.c.settle()
}

func TestFindingWithdrawsASnapshotThatWasOffered(t *testing.T) {
	c, a := compacted(t)
	require.Equal(t, "snapshot", a.Status().Peers[1].State)
	a.name("a")
	var offered []raft.Index
	c.lose = func(m *raft.Message) bool {
		if b, ok := m.Body.(*message.InstallSnapshot); ok {
			offered = append(offered, b.Meta.Last.Index)
		}
		return only[*message.TimeoutNow](m)
	}
	c.pass(5 * testElection)
	require.Empty(t, offered)
	require.Equal(t, hinderedByDivergence, a.Status().Peers[1].Hindrance)

	a.name()
	c.pass(5 * testElection)
	require.NotEmpty(t, offered)
	require.Equal(t, a.configuration().Index, offered[0], "not the one from before the finding ended")
}

func TestDivergedLeaderOffersNoStateToAMemberThatLacksIt(t *testing.T) {
	c, a := compacted(t)
	a.name("a")
	a.offerSnapshot("b", 1)
	require.Empty(t, a.out.Messages)
	require.False(t, a.out.Save)
	c.settle()
}
