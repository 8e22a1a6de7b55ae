package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// After a restart a member knows of commits only what its snapshot says. A peer that was a voter
// then, and was removed since, must not lead it: it could cut the log back to the snapshot, on
// all members if all of them restart.
func TestRemovedMemberCannotLeadAfterRestarts(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "x")
	a := c.elect("a")
	a.propose("old")
	c.pass(2 * testHeartbeat)
	for _, m := range c.members[:3] {
		m.save()
	}
	a.must(edit(message.EditRemove, "x"))
	a.propose("acknowledged")
	c.pass(2 * testElection)
	c.member("x").crash()
	forged, _ := raft.MakeEntry(nil, 2, c.member("a").snap.Last.Index+1, raft.EntryCommand, nil)
	for _, m := range c.members[:3] {
		last := m.tail.Last()
		m.restart()
		m.from("x", 2, &message.Heartbeat{Round: 1})
		m.from("x", 2, &message.AppendEntries{Prev: m.snap.Last, Entries: []raft.Entry{forged}})
		m.from("x", 2, &message.RequestVote{Last: raft.LogID{Term: 2, Index: 99}})
		require.Equal(t, last, m.tail.Last())
		require.Equal(t, raft.Term(1), m.term())
	}
	c.pass(4 * testElection)
	require.Contains(t, c.leader().commands(), "acknowledged")
}

// A process that was paused receives old messages first. That it has not heard the leader lately
// says nothing about the leader.
func TestPausedMemberIgnoresNonMembers(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.settle()
	b := c.member("b")
	c.now += 100 * testElection
	b.from("z", 2, &message.Heartbeat{Round: 1})
	require.Equal(t, raft.Term(1), b.term())
	require.Equal(t, raft.PeerID("a"), b.leader)
}

// A learner may have raised the group's term again and again while a voter was down.
func TestReturningMemberReachesATermFarAhead(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.add("d")
	c.leader().must(edit(message.EditAddLearner, "d"))
	away := c.member("c")
	away.crash()
	for range 3 {
		lead := c.leader()
		lead.from("d", lead.term()+maxTermStep, &message.HeartbeatReply{Round: 1})
		c.pass(2 * lead.times.outsiderTerm)
	}
	c.leader().propose("y")
	require.Greater(t, c.leader().term(), away.term()+2*maxTermStep)
	away.start()
	c.pass(10 * testElection)
	require.Equal(t, []string{"y"}, away.commands())
}

// One member must not use up the places for reads of all others.
func TestFollowerHasOnePendingReadIndex(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	for id := range uint64(1000) {
		a.from("b", a.term(), &message.ReadIndex{ID: id})
	}
	a.Read(c.now, 1)
	a.pump()
	c.pass(2 * testHeartbeat)
	require.Len(t, a.reads, 1)
	require.NoError(t, a.reads[0].Err)
}
