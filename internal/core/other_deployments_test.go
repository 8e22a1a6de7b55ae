package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestEmptyMemberJoinsOnlyWhereItsPeersLead(t *testing.T) {
	for name, test := range map[string]struct {
		others []raft.Peer
		joins  bool
	}{
		"the leader":                   {peersOf("a"), true},
		"a follower":                   {peersOf("b"), true},
		"a follower, and a mistake":    {[]raft.Peer{{ID: "a", Addr: "wrong:1"}, {ID: "b", Addr: "b:1"}}, true},
		"nobody":                       {nil, true},
		"the same IDs elsewhere":       {[]raft.Peer{{ID: "a", Addr: "other-a:1"}, {ID: "b", Addr: "other-b:1"}}, false},
		"members that the group lacks": {peersOf("x", "y"), false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWith(t, nil, message.WithOrigin(raft.Configuration{Voters: peersOf("a", "b", "c")}))
			a, empty := c.elect("a"), c.member("c")
			a.propose("x")
			c.settle()

			empty.restartAt("c:1", test.others...)
			empty.wipe()
			c.pass(10 * testElection)

			require.Equal(t, test.joins, len(empty.commands()) > 0)
			require.Empty(t, empty.Status().MismatchedPeers, "silence is no evidence of another group")
			require.Equal(t, test.joins, len(empty.Status().DoubtedPeers) == 0)
			require.Equal(t, test.joins, len(a.Status().DoubtingPeers) == 0)
		})
	}
}

func TestEmptyMemberReportsAnotherGroupOnceItsPeersAnswerFromOne(t *testing.T) {
	c := newClusterWith(t, nil, message.WithOrigin(raft.Configuration{Voters: peersOf("a", "b", "c")}))
	a, empty := c.elect("a"), c.member("c")
	empty.restartAt("c:1", peersOf("x")...)
	empty.wipe()
	c.pass(10 * testElection)
	require.Equal(t, []raft.PeerID{"a"}, empty.Status().DoubtedPeers)
	theirs := a.configuration().Clone()
	theirs.Origin++

	empty.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: "x", To: "c", Body: &message.Members{Configuration: theirs}})
	c.pass(10 * testElection)

	require.Equal(t, []raft.PeerID{"a"}, empty.Status().MismatchedPeers)
	require.Empty(t, empty.Status().DoubtedPeers)
}

// A short silence proves little, and the report advises the operator to change Options.Peers.
func TestEmptyMemberReportsNoDoubtForLostAnswers(t *testing.T) {
	for name, interrupt := range map[string]func(*cluster){
		"answers are lost": func(c *cluster) { c.pass(3 * testElection) },
		"the member is cut off after its first question": func(c *cluster) {
			loseAnswers := c.lose
			c.lose = func(m *raft.Message) bool { return m.To == "c" }
			c.pass(10 * testElection)
			c.lose = loseAnswers
			c.pass(testElection)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWith(t, nil, message.WithOrigin(raft.Configuration{Voters: peersOf("a", "b", "c")}))
			a, empty := c.elect("a"), c.member("c")
			a.propose("x")
			c.settle()
			hasAsked := false
			c.lose = func(m *raft.Message) bool {
				hasAsked = hasAsked || (m.From == "c" && only[*message.AskMembers](m))
				_, isAnswer := m.Body.(*message.Members)
				return isAnswer
			}
			empty.restartAt("c:1", peersOf("b")...)
			empty.wipe()
			c.pass(testHeartbeat)
			require.True(t, hasAsked)

			interrupt(c)

			require.Empty(t, empty.commands())
			require.Empty(t, empty.Status().DoubtedPeers)
			c.lose = nil
			c.pass(2 * testElection)
			require.Equal(t, []string{"x"}, empty.commands())
		})
	}
}
