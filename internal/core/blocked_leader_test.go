package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// cutBetween loses all messages between a member and each of the others.
func cutBetween(id raft.PeerID, others ...raft.PeerID) func(*raft.Message) bool {
	return func(m *raft.Message) bool {
		for _, other := range others {
			if between(m, id, other) {
				return true
			}
		}
		return false
	}
}

// newestLeader returns the member that leads the latest term; nil: nobody leads.
func (c *cluster) newestLeader() (l *member) {
	for _, m := range c.members {
		if !m.down && m.role == Leader && (l == nil || m.term() > l.term()) {
			l = m
		}
	}
	return l
}

// use proposes two commands in each election timeout. It returns the share that was committed at
// once, and how often the leader changed.
func (c *cluster) use(span time.Duration) (share float64, changes int) {
	tries, done := 0, 0
	last := c.newestLeader()
	for end := c.now + span; c.now < end; tries++ {
		c.pass(testElection / 2)
		l := c.newestLeader()
		if l == nil {
			continue
		}
		if l != last {
			last, changes = l, changes+1
		}
		before := l.Status().Committed
		l.propose("x")
		c.settle()
		if l.placed[len(l.placed)-1].Err == nil && l.Status().Committed > before {
			done++
		}
	}
	return float64(done) / float64(tries), changes
}

// A quorum hears the leader, but the leader makes no progress, and another majority would.
func TestBlockedLeaderIsReplaced(t *testing.T) {
	slow.Test(t)
	five := []raft.PeerID{"a", "b", "c", "d", "e"}
	for name, k := range map[string]struct {
		voters []raft.PeerID
		block  func(*cluster)
	}{
		"its heartbeats get through, its entries don't": {five[:3], func(c *cluster) {
			c.lose = func(m *raft.Message) bool {
				b, ok := m.Body.(*message.AppendEntries)
				return ok && m.From == "a" && len(b.Entries) > 0
			}
		}},
		"one disk hangs in the quorum that hears it": {five, func(c *cluster) {
			c.member("c").hold = true
			c.lose = cutBetween("a", "d", "e")
		}},
		"its state machine hangs": {five[:3], func(c *cluster) { c.member("a").stuck = true }},
		"its disk hangs":          {five[:3], func(c *cluster) { c.member("a").hold = true }},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClusterOf(t, func(o *Options) { o.MaxPendingBytes = 1024 }, k.voters...)
			a := c.elect("a")
			a.propose("x")
			c.settle()
			k.block(c)
			c.use(30 * testElection) // until it has no room for more commands
			require.NotEqual(t, Leader, a.role)
			share, changes := c.use(200 * testElection)
			require.Greater(t, share, 0.99)
			require.Zero(t, changes)
		})
	}
}

// The only member that can replace a blocked leader gets its entries and not its heartbeats, so it
// is not told that the leader is blocked. Because of its priority it leaves elections to others at
// first. An entry now and then must not make it begin to wait all over again.
func TestBlockedLeaderWhoseHeartbeatsAreLost(t *testing.T) {
	for _, priority := range []int{10, raft.NeverLeader} {
		c := prioritized(t, 20, 20, priority)
		a := c.elect("a")
		a.propose("x")
		c.settle()
		c.lose = func(m *raft.Message) bool {
			_, entries := m.Body.(*message.AppendEntries)
			return (m.From == "a" && m.To == "b" && entries) ||
				(m.From == "a" && m.To == "c" && !entries) || (m.From == "c" && m.To == "a")
		}
		for range 30 { // there is time for one election between two entries, but not for two
			c.newestLeader().propose("y")
			c.pass(testElection * 9 / 5)
		}
		l := c.newestLeader()
		require.NotEqual(t, a.id, l.id)
		require.Equal(t, l.Status().Last.Index, l.Status().Committed)
	}
}

// Two members have the longest logs and come first in the configuration, and their entries don't
// reach the other three. They must not take over from each other again and again.
func TestTwoBlockedLeadersLetAThirdMemberLead(t *testing.T) {
	c := newCluster(t, "a", "b", "c", "d", "e")
	c.elect("a").propose("x")
	c.settle()
	c.lose = func(m *raft.Message) bool {
		b, ok := m.Body.(*message.AppendEntries)
		return ok && len(b.Entries) > 0 && m.From <= "b" && m.To > "b"
	}
	c.use(3 * c.member("a").times.blocked)
	share, changes := c.use(100 * testElection)
	require.Greater(t, share, 0.99)
	require.Zero(t, changes)
}

// A blocked leader still serves reads.
func TestBlockedLeaderStaysIfNobodyIsBetter(t *testing.T) {
	for name, k := range map[string]struct{ hang, die []raft.PeerID }{
		"one of three hangs, one is dead": {[]raft.PeerID{"b"}, []raft.PeerID{"c"}},
		"two of five hang, one is dead":   {[]raft.PeerID{"b", "c"}, []raft.PeerID{"d"}},
	} {
		t.Run(name, func(t *testing.T) {
			voters := []raft.PeerID{"a", "b", "c", "d", "e"}[:1+2*len(k.hang)]
			c := newCluster(t, voters...)
			a := c.elect("a")
			a.propose("x")
			c.pass(3 * testHeartbeat)
			for _, id := range k.hang {
				c.member(id).hold = true
			}
			for _, id := range k.die {
				c.member(id).dies()
			}
			a.propose("y")
			c.pass(200 * testElection)
			require.Same(t, a, c.newestLeader())
			require.Equal(t, raft.Term(1), a.term())
			a.Read(c.now, 7)
			c.settle()
			require.Equal(t, []ReadReady{{ID: 7, Index: a.Status().Committed}}, a.reads)

			for _, id := range k.hang { // the disks work again
				m := c.member(id)
				m.hold = false
				m.finishWrites(len(m.writes))
			}
			c.settle()
			require.Equal(t, []string{"x", "y"}, a.commands())
		})
	}
}

// No member's entries get through.
func TestBlockedLeadersDeposeEachOtherLessAndLess(t *testing.T) {
	slow.Test(t)
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.settle()
	c.lose = func(m *raft.Message) bool {
		b, ok := m.Body.(*message.AppendEntries)
		return ok && len(b.Entries) > 0
	}
	_, first := c.use(200 * testElection)
	_, later := c.use(800 * testElection)
	t.Logf("leaders: %d in 200 election timeouts, %d in 800 more", first, later)
	require.LessOrEqual(t, first, 20)
	require.LessOrEqual(t, later, 12)
	c.lose = nil
	c.pass(2 * testElection)
	share, changes := c.use(50 * testElection)
	require.Greater(t, share, 0.99)
	require.Zero(t, changes)
}

// The blocked member has the highest priority.
func TestBlockedMemberDoesNotGetLeadershipBack(t *testing.T) {
	slow.Test(t)
	c := prioritized(t, 9, 0, 0)
	c.pass(3 * testElection)
	a := c.newestLeader()
	require.Equal(t, raft.PeerID("a"), a.id)
	c.lose = func(m *raft.Message) bool {
		b, ok := m.Body.(*message.AppendEntries)
		return ok && m.From == "a" && len(b.Entries) > 0
	}
	share, changes := c.use(1000 * testElection)
	t.Logf("%.1f%% of commands committed, %d changes of leadership", 100*share, changes)
	require.Greater(t, share, 0.9)
	c.lose = nil
	c.pass(400 * testElection)
	require.Same(t, a, c.newestLeader())
}

// The entries of the voter with the highest priority reach only a member that may not lead. So
// after each attempt to hand over to it, the next leader needs that member to make way. Each
// attempt must be short.
func TestTransferToALeaderThatIsBlockedIsUndoneQuickly(t *testing.T) {
	slow.Test(t)
	c := prioritized(t, 9, 5, 5, raft.NeverLeader, 5)
	c.pass(3 * testElection)
	c.lose = func(m *raft.Message) bool {
		b, ok := m.Body.(*message.AppendEntries)
		return ok && m.From == "a" && m.To != "d" && len(b.Entries) > 0
	}
	c.member("e").dies()
	c.use(20 * testElection)
	attempts, longest, since := 0, time.Duration(0), time.Duration(0)
	for end := c.now + 400*testElection; c.now < end; {
		share, _ := c.use(testElection / 2)
		switch {
		case share == 1:
			since = 0
		case since == 0:
			attempts, since = attempts+1, c.now
		default:
			longest = max(longest, c.now-since)
		}
	}
	t.Logf("%d pauses, the longest took %.1f election timeouts", attempts,
		float64(longest)/float64(testElection))
	require.Positive(t, attempts)
	require.Less(t, longest, 7*testElection)
}

// A slow link needs a long time for a large entry. That is no reason to depose the leader.
func TestLargeEntryDoesNotBlockTheLeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	var late []raft.Message
	c.lose = func(m *raft.Message) bool {
		b, ok := m.Body.(*message.AppendEntries)
		if ok && len(b.Entries) > 0 {
			late = append(late, *m)
		}
		return ok
	}
	a.propose(string(make([]byte, 1_000_000)))
	c.pass(14 * testElection)
	c.lose = nil
	c.inFlight = append(c.inFlight, late...)
	c.settle()
	require.Len(t, a.commands(), 1)
	require.Equal(t, raft.Term(1), a.term())
}

// Only bytes that bring a commit closer count, and only while they move.
func TestLeaderIsBlockedWhenBytesStopMoving(t *testing.T) {
	c := newClusterWith(t, nil,
		raft.Configuration{Voters: peersOf("a", "b", "c"), Learners: peersOf("l")})
	a := c.elect("a")
	c.lose = only[*message.AppendEntries]
	a.propose(string(make([]byte, 1_000_000)))
	deliver := func(to raft.PeerID, timeouts int) {
		for range timeouts {
			a.Delivering(c.now, to)
			c.pass(testElection)
		}
	}
	deliver("b", 50)
	require.Equal(t, raft.Term(1), a.term())
	deliver("l", 6)
	require.NotEqual(t, Leader, a.role)
}

func TestHungDiskEndsLeadershipDespiteReads(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	a.hold = true
	a.propose("x")
	c.settle()
	start, id := c.now, uint64(1)
	for c.now-start < 100*testElection && a.role == Leader {
		c.now += testHeartbeat / 2
		id++
		a.Read(c.now, id)
		for _, m := range c.members {
			if c.now >= m.NextDeadline() {
				m.Tick(c.now)
			}
		}
		c.settle()
	}
	require.NotEqual(t, Leader, a.role, "its disk hangs for %v", c.now-start)
}
