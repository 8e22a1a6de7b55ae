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
		o.Foreign = true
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

func TestMemberOfTooOldAReleaseIsRefused(t *testing.T) {
	for understands, accepted := range map[envelope.Revision]bool{envelope.Oldest - 1: false, envelope.Oldest: true} {
		b := newCluster(t, "a", "b", "c").member("b")
		b.Receive(b.c.now, raft.Message{
			Cluster: "test", Group: "g", From: "a", To: "b", Term: 9, Body: &message.Heartbeat{Round: 1},
			Envelope: envelope.Envelope{Understands: understands, Revision: envelope.Revision1, Life: b.log.Life()},
		})
		require.Equal(t, accepted, b.leader == "a")
	}
}
