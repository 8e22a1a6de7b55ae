package core

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestReadIndexReplyKeepsLeaseAndQuorumReadsApart(t *testing.T) {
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
	i := b.log.Commit()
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
		require.Equal(t, []ReadReady{{ID: 1, Index: a.log.Commit()}}, a.reads)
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

// readsAtOnce lets a follower read while no heartbeat is answered, and reports whether it was
// served.
func (m *member) readsAtOnce() bool {
	c, lose, served := m.c, m.c.lose, len(m.reads)
	defer func() { c.lose = lose }()
	c.lose = func(msg *raft.Message) bool {
		return only[*message.HeartbeatReply](msg) || (lose != nil && lose(msg))
	}
	m.Read(c.now, uint64(served))
	c.settle()
	return len(m.reads) > served && m.reads[served].Err == nil
}

func TestFollowerReadsAtOnceIfItIsAQuorumWithItsLeader(t *testing.T) {
	withLearner := func(ids ...raft.PeerID) raft.Configuration {
		return raft.Configuration{Voters: peersOf(ids...), Learners: peersOf("b")}
	}
	for name, test := range map[string]struct {
		conf   raft.Configuration
		atOnce bool
	}{
		"two voters":           {voters("a", "b"), true},
		"three voters":         {voters("a", "b", "c"), true},
		"four voters":          {voters("a", "b", "c", "d"), false},
		"five voters":          {voters("a", "b", "c", "d", "e"), false},
		"learner of one voter": {withLearner("a"), true},
		"learner of two":       {withLearner("a", "c"), false},
		"learner of three":     {withLearner("a", "c", "d"), false},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterWith(t, nil, test.conf)
			a, b := c.elect("a"), c.member("b")
			c.pass(testHeartbeat)
			require.Equal(t, test.atOnce, b.readsAtOnce())
			c.pass(2 * testHeartbeat)
			require.Equal(t, []ReadReady{{Index: a.log.Commit()}}, b.reads)
		})
	}
}

// The change stops at a configuration that the leader has appended, and can't commit.
func TestReadRequestCountsByTheNewestConfiguration(t *testing.T) {
	for name, test := range map[string]struct {
		to     []raft.PeerID
		joint  bool
		atOnce []raft.PeerID
	}{
		"joint: d replaces c":        {[]raft.PeerID{"a", "b", "d"}, true, []raft.PeerID{"b"}},
		"joint: d is added":          {[]raft.PeerID{"a", "b", "c", "d"}, true, nil},
		"joint: the leader leaves":   {[]raft.PeerID{"b", "c", "d"}, true, nil},
		"d has replaced c":           {[]raft.PeerID{"a", "b", "d"}, false, []raft.PeerID{"b", "d"}},
		"the leader has no vote":     {[]raft.PeerID{"b", "c"}, false, nil},
		"b is the only voter by now": {[]raft.PeerID{"b"}, false, []raft.PeerID{"b"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, "a", "b", "c")
			c.add("d")
			a := c.elect("a")
			first := a.configuration().Index
			reached := func() bool {
				return a.configuration().Index > first && a.configuration().Joint() == test.joint
			}
			c.lose = func(m *raft.Message) bool { return only[*message.AppendEntries](m) && reached() }
			a.change(replace(test.to...))
			c.pass(3 * testHeartbeat)
			require.True(t, reached())
			require.Greater(t, a.configuration().Index, a.log.Commit())
			var atOnce []raft.PeerID
			for _, m := range c.members[1:] {
				if m.readsAtOnce() {
					atOnce = append(atOnce, m.id)
				}
			}
			require.Equal(t, test.atOnce, atOnce)
		})
	}
}

// c has voted for b, which has committed "y", and has forgotten that. It hears a again, and asks
// before a has learned from any answer what has happened to c.
func TestReadRequestOfARolledBackFollowerDoesNotCount(t *testing.T) {
	for name, forget := range map[string]func(a, f *member){
		"older copy": func(_, _ *member) {},
		"new disk that has caught up": func(a, f *member) {
			f.wipe()
			f.stored, f.hard.Term = slices.Clone(a.stored), a.term()
			f.restart()
			f.from("a", a.term(), &message.AppendEntries{Prev: a.log.Last()})
			f.c.inFlight = nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, f := forgottenVote(t)
			forget(a, f)
			c, lose := a.c, a.c.lose
			c.lose = func(m *raft.Message) bool { return lose(m) || m.From == f.id }
			c.pass(2 * testHeartbeat)
			require.Equal(t, a.id, f.leader)
			c.lose = lose
			require.False(t, f.readsAtOnce())
			for id := range uint64(100) {
				f.Read(c.now, 1+id)
				c.passBy(testHeartbeat/10, testHeartbeat/10)
			}
			c.pass(2 * testElection)
			require.NotEmpty(t, f.reads)
			for _, r := range f.reads {
				require.Error(t, r.Err, "another leader has committed y")
			}
		})
	}
}

// The new leader has "x", and does not know that it is committed.
func TestReadRequestWaitsForTheFirstCommitOfANewLeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b, f := c.elect("a"), c.member("b"), c.member("c")
	c.lose = only[*message.Heartbeat]
	a.propose("x")
	c.settle()
	a.crash()
	c.lose = only[*message.AppendEntries]
	c.now += testElection
	c.elect("b")
	c.pass(2 * testHeartbeat)
	require.Equal(t, b.id, f.leader)
	require.Less(t, b.log.Commit(), a.log.Commit())
	require.False(t, f.readsAtOnce())
	c.lose = nil
	c.pass(testElection)
	require.Equal(t, []ReadReady{{Index: b.log.Last().Index}}, f.reads)
}

// A question arrives late and twice, when the other two have a new leader. It was true of the read
// that it was sent for, and confirms no other.
func TestLateReadRequestConfirmsNoLaterRead(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, f := c.elect("a"), c.member("c")
	c.pass(testHeartbeat)
	held := intercept[*message.ReadIndex](c)
	f.Read(c.now, 1)
	c.settle()
	c.only("b", "c")
	c.breakFrom("a")
	c.passBy(2*testHeartbeat, testHeartbeat/10)
	c.member("b").propose("y")
	c.settle()
	require.ErrorIs(t, f.reads[0].Err, raft.ErrNoLeader)

	c.lose = func(m *raft.Message) bool { return !only[*message.ReadIndexReply](m) }
	f.Read(c.now, 2)
	a.Read(c.now, 3)
	c.settle()
	c.inFlight = []raft.Message{(*held)[0], (*held)[0]}
	c.lose = func(m *raft.Message) bool { return only[*message.Heartbeat](m) }
	c.settle()
	require.Equal(t, Leader, a.role)
	require.Empty(t, a.reads)
	require.Len(t, f.reads, 1)
}

func TestReadIndexTellsTheCommitIndex(t *testing.T) {
	for _, overtakes := range []bool{false, true} {
		c := newCluster(t, "a", "b", "c")
		a, b := c.elect("a"), c.member("b")
		c.pass(testHeartbeat)
		var late []raft.Message
		c.lose = func(m *raft.Message) bool {
			if overtakes && m.To == "b" && only[*message.AppendEntries](m) {
				late = append(late, *m)
				return true
			}
			return only[*message.Heartbeat](m)
		}
		a.propose("x")
		c.settle()
		require.Empty(t, b.commands())
		require.True(t, b.readsAtOnce())
		for _, m := range late {
			b.Receive(c.now, m)
			b.pump()
		}
		require.Equal(t, []string{"x"}, b.commands())
	}
}

// A deposed leader of another library passes the question on to the next one.
func TestForeignReadIndexCommitsNothing(t *testing.T) {
	c := foreignCluster(t, "a", "b", "c", "d", "e")
	a, b := c.elect("a"), c.member("b")
	c.only("a", "b")
	a.propose("lost")
	b.Read(c.now, 1)
	c.settle()
	b.from("a", a.term(), &message.ReadIndexReply{ID: b.lastReadIndexID, Index: b.index() + 1})
	require.Len(t, b.reads, 1)
	require.Empty(t, b.commands())
}

func TestFollowerReadsWithoutWakingItsGroup(t *testing.T) {
	h := newHosts(t, nil)
	h.run(5 * testElection)
	h.requireSleep()
	leader, others := h.roles()
	f, sent := others[0], h.sent
	h.turn(f).Read(h.now, 1)
	h.settle()
	require.Equal(t, []ReadReady{{ID: 1, Index: leader.log.Commit()}}, f.reads)
	require.Equal(t, sent+2, h.sent)
	h.requireSleep()
}

// A question and the answers to its round arrive once more, when the leader is deposed and has a
// newer read.
func TestRepeatedReadRequestAndOldRepliesConfirmNothing(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	a, f := c.elect("a"), c.member("e")
	c.pass(testHeartbeat)
	var again []raft.Message
	c.lose = func(m *raft.Message) bool {
		if m.To == "a" {
			again = append(again, *m)
		}
		return false
	}
	f.Read(c.now, 1)
	c.settle()
	require.Len(t, f.reads, 1)
	c.only("b", "c", "d")
	c.breakFrom("a")
	c.passBy(3*testHeartbeat, testHeartbeat/10)
	require.Greater(t, c.newestLeader().log.Commit(), a.log.Commit())

	a.Read(c.now, 2)
	for _, m := range again {
		a.Receive(c.now, m)
		a.pump()
	}
	require.Equal(t, Leader, a.role)
	require.Empty(t, a.reads)
}

// A read on a follower sees what the leader has yet to apply. A later read on the leader must wait
// for that, too.
func TestLeaderReadsNoLessThanAFasterFollower(t *testing.T) {
	c, a := leased(t)
	b := c.member("b")
	a.stuck = true
	a.propose("x")
	c.settle()
	require.True(t, b.readsAtOnce())
	require.Equal(t, []string{"x"}, b.commands())
	require.Greater(t, b.reads[0].Index, a.log.Applied())
	a.Read(c.now, 1)
	c.settle()
	require.Equal(t, []ReadReady{{ID: 1, Index: b.reads[0].Index}}, a.reads)
	require.Equal(t, b.reads[0].Index, a.lastReadable.Committed)
}

// It has forgotten the commit index, and its leader sleeps.
func TestRestartedFollowerReadsInASleepingGroup(t *testing.T) {
	h := newHosts(t, nil)
	leader, others := h.roles()
	h.turn(leader).propose("x")
	h.run(5 * testElection)
	h.requireSleep()
	f := others[0]
	h.stop(f)
	f.start()
	for end := h.now + testElection; f.leader == ""; h.run(testHeartbeat / 5) {
		require.Less(t, h.now, end)
	}
	h.turn(f).Read(h.now, 1)
	h.settle()
	h.run(testElection)
	require.Equal(t, []ReadReady{{ID: 1, Index: leader.log.Commit()}}, f.reads)
	require.Equal(t, []string{"x"}, f.commands())
}
