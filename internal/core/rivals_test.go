package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// askedBy hands the member a rival's request for a pre-vote, and reports whether it was granted.
func (m *member) askedBy(rival *member) bool {
	m.c.inFlight = nil
	m.Receive(m.c.now, raft.Message{
		Cluster: "test", Group: "g", From: rival.id, To: m.id, Term: m.term() + 1,
		Body: &message.RequestVote{Pre: true, Last: rival.tail.Last()},
	})
	m.pump()
	return len(m.c.inFlight) == 1 && m.c.inFlight[0].Body.(*message.RequestVoteReply).Granted
}

func TestBetterMemberGoesFirstOnce(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	line := c.inLine("a", "b", "c")
	best := line[0]
	best.awaitElection()
	require.False(t, best.askedBy(line[1]))
	require.Empty(t, c.inFlight, "a request never starts a campaign by itself")
	require.Less(t, best.electionAt(), c.now+testElection/50)
	require.True(t, best.askedBy(line[1]), "the better member may be unable to win")
	require.False(t, best.askedBy(line[2]))
}

func TestWorseMemberGivesWayAFewTimes(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	line := c.inLine("a", "b", "c")
	worst := line[2]
	for range maxGiveWays {
		c.now = worst.electionAt() - 1
		require.True(t, worst.askedBy(line[0]))
		require.Greater(t, worst.electionAt(), c.now+testElection/2)
	}
	c.now = worst.electionAt() - 1
	require.True(t, worst.askedBy(line[0]))
	require.Equal(t, c.now+1, worst.electionAt())
}
