package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestAnswerSettlesEarlierReadsOfItsKindOnly(t *testing.T) {
	c := newClusterOf(t, func(o *Options) { o.LeaseReads = true }, "a", "b")
	c.elect("a")
	b := c.member("b")
	c.pass(3 * testHeartbeat)
	held := intercept[*message.ReadIndexReply](c)
	for id, read := range []func(time.Duration, uint64){b.Read, b.Read, b.Read, b.ReadAfterLeaseMiss} {
		read(c.now, uint64(id))
		c.passBy(forward.MinPause, forward.MinPause)
	}
	b.Receive(c.now, (*held)[3])
	b.Receive(c.now, (*held)[1])
	b.Receive(c.now, (*held)[0])
	b.pump()
	i := b.box.Commit()
	require.Equal(t, []ReadReady{{ID: 3, Index: i}, {ID: 0, Index: i}, {ID: 1, Index: i}}, b.reads)
}

func TestRoundsOfReadsLeaveLearnersAlone(t *testing.T) {
	c := newClusterWith(t, nil, raft.Configuration{Voters: peersOf("a", "b"), Learners: peersOf("l")})
	a := c.elect("a")
	c.pass(testHeartbeat)
	beats := 0
	c.lose = func(m *raft.Message) bool {
		if m.To == "l" && only[*message.Heartbeat](m) {
			beats++
		}
		return false
	}
	for id := range uint64(50) {
		a.Read(c.now, id)
		c.passBy(testHeartbeat/10, testHeartbeat/10)
	}
	require.Len(t, a.reads, 50)
	require.Equal(t, 5, beats, "only the regular ones, and all of them")
}

func TestReadNeedsARound(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.lose = func(m *raft.Message) bool { _, ok := m.Body.(*message.HeartbeatReply); return ok }
	a.Read(c.now, 1)
	c.settle()
	require.Empty(t, a.reads)
	c.lose = nil
	c.pass(2 * testHeartbeat)
	require.Equal(t, []ReadReady{{ID: 1, Index: 2}}, a.reads)
}

func TestNewLeaderReadsOnlyAfterItsFirstCommit(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.lose = func(m *raft.Message) bool {
		b, ok := m.Body.(*message.Heartbeat)
		return ok && b.Commit > 2
	}
	a.propose("x")
	c.settle() // b and c have x, but do not know that it is committed
	a.crash()
	c.lose = func(m *raft.Message) bool { _, ok := m.Body.(*message.AppendEntriesReply); return ok }
	c.now += testElection
	b := c.elect("b")
	b.Read(c.now, 1)
	c.settle()
	require.Empty(t, b.reads)
	c.lose = nil
	c.pass(5 * testHeartbeat)
	require.Len(t, b.reads, 1)
	require.NoError(t, b.reads[0].Err)
	require.GreaterOrEqual(t, b.reads[0].Index, raft.Index(3))
}

func TestFollowerReadsThroughLeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("x")
	c.settle()
	b := c.member("b")
	b.Read(c.now, 1)
	b.Read(c.now, 2)
	c.settle()
	require.Equal(t, []ReadReady{{ID: 1, Index: 3}, {ID: 2, Index: 3}}, b.reads)
	a.crash()
	b.Read(c.now, 3)
	c.pass(3 * testElection)
	require.Len(t, b.reads, 3)
	require.Error(t, b.reads[2].Err)
}

// One voter is down, and another one is restarted. The leader needs its answers: reads must not
// wait for further rounds of heartbeats, and with few of those in an election timeout, the leader
// would lose its quorum.
func TestRestartedFollowerConfirmsReadsAtOnce(t *testing.T) {
	for _, interval := range []time.Duration{testHeartbeat, testElection / 3} {
		c := newClusterOf(t, func(o *Options) { o.HeartbeatInterval = interval }, "a", "b", "c")
		a := c.elect("a")
		c.passBy(3*interval, interval/10)
		c.member("c").crash()
		c.passBy(3*interval, interval/10)
		a.propose("x")
		c.settle()
		c.member("b").restart()
		c.settle()
		a.Read(c.now, 1)
		c.passBy(interval/5, interval/10)
		require.Equal(t, []ReadReady{{ID: 1, Index: a.box.Commit()}}, a.reads)
		c.passBy(2*testElection, interval/10)
		require.Equal(t, Leader, a.role)
	}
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
