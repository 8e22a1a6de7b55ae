package core

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// foreignCluster returns a group in which members of another library could be.
func foreignCluster(t *testing.T, ids ...raft.PeerID) *cluster {
	return newClusterOf(t, func(o *Options) {
		o.Foreign, o.Revision = true, envelope.Revision0
		o.CheckPeer = func(p raft.Peer) error {
			if p.ID == "unspeakable" {
				return errors.New("they have no word for it")
			}
			return nil
		}
	}, ids...)
}

func TestForeignMembersGetOnlyCommands(t *testing.T) {
	c := foreignCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	a.propose("x")
	c.settle()
	require.Equal(t, []string{"x"}, b.commands())
	for _, e := range b.Status().Configuration.Incarnations {
		require.NotZero(t, e.Number)
	}
	require.Zero(t, a.entryTime(), "time does not reach foreign members")

	b.propose("y")
	require.ErrorIs(t, b.placed[len(b.placed)-1].Err, raft.ErrNotLeader, "nobody would forward it")
	for _, kind := range []raft.EntryKind{raft.EntrySession, raft.EntryRestore} {
		a.Propose(c.now, []Proposal{{ID: 99, Kind: kind}})
		a.pump()
		require.ErrorIs(t, a.placed[len(a.placed)-1].Err, raft.ErrNotAllowed)
	}
}

func TestForeignMembersAreNotSentWhatStopsThem(t *testing.T) {
	c := foreignCluster(t, "a", "b", "c")
	a := c.elect("a")
	err := a.fails(edit(message.EditDemote, "b"))
	require.ErrorIs(t, err, raft.ErrBadConfiguration)
	require.ErrorContains(t, err, "remove b")
	err = a.fails(edit(message.EditAdd, "unspeakable"))
	require.ErrorIs(t, err, raft.ErrBadConfiguration)
	require.ErrorContains(t, err, "no word for it")
	a.must(edit(message.EditRemove, "b"))
	a.must(edit(message.EditAddLearner, "b"))
}

// A member that is behind can't ask members of another library who the voters are. So it follows
// whoever has won a term.
func TestForeignLeaderMayBeUnknown(t *testing.T) {
	c := foreignCluster(t, "a", "b", "c")
	c.elect("a")
	b := c.member("b")
	b.Receive(c.now, raft.Message{Cluster: b.o.Cluster, Group: b.o.Group, From: "stranger", To: "b",
		Term: 9, Body: &message.Heartbeat{Round: 1, Addr: "stranger:1"}})
	require.Equal(t, raft.PeerID("stranger"), b.leader)
}

// A leader in Java that has not heard a follower for long may grant a pre-vote against itself. So a
// follower that was restarted gives it time to be heard.
func TestForeignLeaderGetsTimeToBeHeard(t *testing.T) {
	c := foreignCluster(t, "a", "b", "c")
	b := c.member("b")
	require.GreaterOrEqual(t, b.electionAt(), testElection)
	b.Receive(c.now, raft.Message{Cluster: b.o.Cluster, Group: b.o.Group, From: "a", To: "b", Term: 1,
		Body: &message.RequestVote{Pre: true}}) // it can't win, but that does not hurry this member
	require.GreaterOrEqual(t, b.electionAt(), testElection)
}

func TestAddressAsIDWaitsForTheLastUpgrade(t *testing.T) {
	add := func(id raft.PeerID) message.Edit {
		e := edit(message.EditAddLearner, id)
		e.Peers[0].Addr = string(id)
		return e
	}
	c := newCluster(t, "a", "b", "c")
	c.member("c").run(oldRelease)
	a := c.elect("a")
	c.pass(3 * testHeartbeat)
	err := a.fails(add("host:4002"))
	require.ErrorIs(t, err, raft.ErrBadConfiguration)
	require.ErrorContains(t, err, "c runs one")

	c.member("c").run(func(o *Options) { o.Revision = envelope.Newest })
	c.pass(3 * testHeartbeat)
	c.add("host:4002", "[::1]:4002")
	a.must(add("host:4002"))

	c.member("c").crash() // it has read such an id, so nobody needs its word again
	c.pass(50 * testHeartbeat)
	a.must(add("[::1]:4002"))
}

func TestSilentPeerIsAddressedInRevision0(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	require.True(t, a.allUnderstand(envelope.Revision1))
	c.member("c").crash()
	c.pass(3 * testElection)
	require.False(t, a.understands("c", envelope.Revision1))
	require.False(t, a.allUnderstand(envelope.Revision1))
}
