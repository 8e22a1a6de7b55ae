package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// testLease is how long a lease lasts from the moment when its round began.
const testLease = testElection * 9 / 10

func withLeases(o *Options) { o.LeaseReads = true }

// leased returns a group of three whose leader a holds a lease of now.
func leased(t *testing.T) (c *cluster, a *member) {
	c = newClusterOf(t, withLeases, "a", "b", "c")
	a = c.elect("a")
	c.pass(3 * testHeartbeat)
	require.Equal(t, c.now+testLease, a.leaseEnd())
	return c, a
}

func TestLeaseLastsFromWhenTheRoundBegan(t *testing.T) {
	c, a := leased(t)
	sent := c.now + testHeartbeat
	c.lose = func(m *raft.Message) bool { return m.From == "a" || m.To == "a" }
	c.now = sent
	a.Tick(c.now)
	a.pump()
	held := c.inFlight
	c.inFlight = nil
	c.now += testHeartbeat / 2
	c.lose = nil
	c.inFlight = held
	c.settle()
	require.Equal(t, sent+testLease, a.leaseEnd(), "not from when the answers came")
}

func TestNoLeaseWithoutTheOption(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.pass(3 * testHeartbeat)
	require.Zero(t, a.leaseEnd())
	require.Zero(t, c.member("b").hard.Lease)
	a.SetLeaderWork(c.now, true, false)
	c.pass(3 * testHeartbeat)
	require.Equal(t, c.now+testLease, a.leaseEnd())
	a.SetLeaderWork(c.now, false, false)
	require.Zero(t, a.leaseEnd())
}

func TestNoLeaseBeforeAnEntryOfTheTermIsCommitted(t *testing.T) {
	c := newClusterOf(t, withLeases, "a", "b", "c")
	c.lose = func(m *raft.Message) bool { return only[*message.AppendEntries](m) }
	a := c.elect("a")
	c.pass(3 * testHeartbeat)
	require.Zero(t, a.leaseEnd())
}

// A dead leader's connections break, but the voters have promised.
func TestVotersKeepTheirPromise(t *testing.T) {
	c, a := leased(t)
	end := a.leaseEnd()
	a.dies()
	l := c.leaderWithin(2 * testElection)
	require.GreaterOrEqual(t, c.now, end)
	require.Less(t, c.now, end+testElection/4, "and no longer")
	require.NotEqual(t, a.id, l.id)
}

// The voters restart at once and have forgotten when they promised, but not that they did.
func TestPromiseOutlivesARestart(t *testing.T) {
	c, a := leased(t)
	end := a.leaseEnd()
	c.lose = func(m *raft.Message) bool { return m.From == "a" || m.To == "a" }
	b, d := c.member("b"), c.member("c")
	b.restart()
	d.restart()
	b.setRole(PreCandidate, "", nil)
	b.candidacy.at = c.now // as impatient as it can be
	for c.now < end {
		require.NotEqual(t, Leader, b.role)
		require.NotEqual(t, Leader, d.role)
		require.Equal(t, raft.Term(1), b.term())
		c.passBy(testElection/100, testElection/100)
	}
	c.leaderWithin(3 * testElection)
}

// A follower whose disk hangs would forget its promise with a crash, so it does not count.
func TestPromiseThatIsNotDurableGivesNoLease(t *testing.T) {
	c := newClusterOf(t, withLeases, "a", "b", "c")
	c.member("c").crash()
	a := c.elect("a")
	c.settle()
	b := c.member("b")
	b.log.SetLease(0)
	b.pump()
	b.hold = true
	sent := a.leaseEnd()
	c.pass(3 * testHeartbeat)
	require.Equal(t, sent, a.leaseEnd())
	b.hold = false
	b.finishWrites(len(b.writes))
	c.pass(2 * testHeartbeat)
	require.Equal(t, c.now+testLease, a.leaseEnd())
}

func TestTransferReleasesTheLeaseAtOnce(t *testing.T) {
	c, a := leased(t)
	began := c.now
	a.Transfer(c.now, 1, "b")
	a.pump()
	require.Zero(t, a.leaseEnd(), "from before the target is asked")
	c.settle()
	b := c.member("b")
	require.Equal(t, Leader, b.role)
	require.Equal(t, began, c.now, "nobody had to wait")
	c.pass(2 * testHeartbeat)
	require.Equal(t, c.now+testLease, b.leaseEnd())
}

// The leader does work that no two members may do at once, so a transfer lets it end first. But it
// does not wait for long.
func TestTransferWaitsForTheLeadersWork(t *testing.T) {
	for _, ends := range []bool{true, false} {
		c, a := leased(t)
		a.SetLeaderWork(c.now, true, true)
		a.Transfer(c.now, 1, "b")
		c.settle()
		require.Zero(t, a.leaseEnd(), "the work is told to end")
		c.pass(2 * testHeartbeat)
		require.Equal(t, Leader, a.role)
		if ends {
			a.SetLeaderWork(c.now, true, false)
			c.settle()
		} else {
			c.pass(testElection / 2)
		}
		require.Equal(t, Leader, c.member("b").role)
	}
}

// The request to take over arrives when the transfer was given up long ago, and the leader has a
// lease again.
func TestLateTransferDoesNotBreakTheLease(t *testing.T) {
	c, a := leased(t)
	var late []raft.Message
	c.lose = func(m *raft.Message) bool {
		if only[*message.TimeoutNow](m) {
			late = append(late, *m)
			return true
		}
		return false
	}
	a.Transfer(c.now, 1, "b")
	c.pass(2 * testElection)
	require.Equal(t, Leader, a.role)
	require.Equal(t, c.now+testLease, a.leaseEnd())
	require.NotEmpty(t, late)

	c.lose = func(m *raft.Message) bool { return m.To == "a" || m.From == "a" }
	b := c.member("b")
	b.Receive(c.now, late[len(late)-1])
	b.candidacy.confirmed = true // an equally late reply of the leader
	for c.now < a.leaseEnd() {
		c.passBy(testElection/100, testElection/100)
		require.NotEqual(t, Leader, b.role)
	}
}

// A blocked leader has no lease, so that it can be replaced without delay.
func TestBlockedLeaderHasNoLease(t *testing.T) {
	c, a := leased(t)
	a.stuck = true
	a.propose("x")
	for c.now < testElection*20 && a.role == Leader {
		if a.blocked() {
			require.Zero(t, a.leaseEnd())
		}
		c.pass(testHeartbeat)
	}
	l := c.leaderWithin(testElection)
	require.NotEqual(t, a.id, l.id)
}

// Three voters are replaced by three others. Their promises count as soon as they are voters.
func TestLeaseFollowsTheConfiguration(t *testing.T) {
	c, a := leased(t)
	c.add("d", "e")
	for _, m := range c.members {
		m.adjust = withLeases
	}
	c.now += testHeartbeat
	c.lose = func(m *raft.Message) bool { // the new voters promise nothing
		r, ok := m.Body.(*message.HeartbeatReply)
		if ok && (m.From == "d" || m.From == "e") {
			r.Leased = false
		}
		return false
	}
	a.Change(c.now, Change{ID: 1, Edits: []message.Edit{
		{Kind: message.EditReplace, Peers: peersOf("a", "d", "e")}}})
	c.settle()
	require.NoError(t, a.changes[0].Err)
	require.False(t, a.configuration().Joint())
	require.Zero(t, a.leaseEnd(), "the old voters' promises mean nothing now")
	c.lose = nil
	c.pass(2 * testHeartbeat)
	require.Equal(t, c.now+testLease, a.leaseEnd())
}

// While a machine is suspended its monotonic clock stands still, and others elect a new leader.
func TestNoLeaseAfterTheClocksDisagree(t *testing.T) {
	c, a := leased(t)
	wall := time.Unix(1_700_000_000, 0)
	a.SetWallClock(c.now, wall)
	require.NotZero(t, a.leaseEnd())
	require.NotZero(t, a.fresh.At)
	a.SetWallClock(c.now, wall.Add(10*time.Second))
	require.Zero(t, a.leaseEnd())
	require.Zero(t, a.fresh)
	c.now += testHeartbeat
	a.Tick(c.now)
	c.settle()
	require.Equal(t, c.now+testLease, a.leaseEnd(), "the next round counts again")
}

func TestFollowersKnowHowFreshTheyAre(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.pass(5 * testHeartbeat)
	b := c.member("b")
	require.GreaterOrEqual(t, b.fresh.At, c.now-3*testHeartbeat)
	require.Equal(t, c.now, a.fresh.At)

	// The leader may have been replaced without knowing it, so it can't say any longer how fresh its
	// followers are.
	c.lose = func(m *raft.Message) bool { return m.From != "a" || m.To == "c" }
	c.pass(testHeartbeat) // brings what was confirmed before
	was := b.fresh.At
	c.pass(testElection / 2)
	require.Equal(t, raft.PeerID("a"), b.leader)
	require.Equal(t, was, b.fresh.At, "no quorum has answered since")
}

func TestClockReadingFromBeforeARestartIsNotFresh(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.pass(5 * testHeartbeat)
	b := c.member("b")
	f := message.Freshness{Clock: b.clockReading(), Index: 1}
	b.restart()
	b.learnFreshness(f)
	require.Zero(t, b.fresh)
}

// A follower was a candidate of the term, and its disk has not written that. After a crash it would
// be back in the earlier term, and would not know to whom it has promised what.
func TestPromiseInATermThatIsNotDurableGivesNoLease(t *testing.T) {
	c, a := leased(t)
	b := c.member("b")
	b.hold = true
	a.Transfer(c.now, 1, "b")
	c.settle()
	require.Equal(t, Candidate, b.role)
	a.Transfer(c.now, 2, "a") // called off
	a.Transfer(c.now, 3, "c")
	c.settle()
	l := c.member("c")
	require.Equal(t, Leader, l.role)
	a.crash()
	was := l.leaseEnd()
	c.pass(2 * testHeartbeat)
	require.Equal(t, l.id, b.leader)
	require.Equal(t, was, l.leaseEnd())
	b.hold = false
	b.finishWrites(len(b.writes))
	c.pass(2 * testHeartbeat)
	require.Equal(t, c.now+testLease, l.leaseEnd())
}

// All followers were restarted, one after the other, while the same member led. The rounds that
// they promised before are forgotten, and over.
func TestTransferAfterARollingRestart(t *testing.T) {
	c := newClusterOf(t, withLeases, "a", "b", "c", "d", "e")
	a := c.elect("a")
	for _, id := range []raft.PeerID{"b", "c", "d", "e"} {
		c.member(id).restart()
		c.pass(2 * testElection)
	}
	require.Equal(t, Leader, a.role)
	began := c.now
	a.Transfer(c.now, 1, "b")
	c.settle()
	require.Equal(t, Leader, c.member("b").role)
	require.Equal(t, began, c.now, "nobody had to wait")
}

func (c *cluster) setElectionTimeout(d time.Duration) {
	for _, m := range c.members {
		m.SetTimeouts(c.now, Timeouts{Election: d, Heartbeat: testHeartbeat})
	}
	c.pass(3 * testHeartbeat)
}

// Whatever the leader does meanwhile, the disk covers every promise, and forgets the long ones.
func TestStoredLeaseFallsOnceTheLongPromisesHaveEnded(t *testing.T) {
	const long = 20 * testElection
	for name, then := range map[string]func(*cluster, *member){
		"it asks for shorter ones": func(*cluster, *member) {},
		"it asks for none":         func(_ *cluster, a *member) { a.o.LeaseReads = false },
		"it hands over":            func(c *cluster, a *member) { a.Transfer(c.now, 1, "b") },
		"it is cut off": func(c *cluster, _ *member) {
			c.lose = func(*raft.Message) bool { return true }
		},
		"a voter restarts": func(c *cluster, _ *member) { c.member("b").restart() },
	} {
		t.Run(name, func(t *testing.T) {
			c, a := leased(t)
			c.setElectionTimeout(long)
			require.Equal(t, long, c.member("b").hard.Lease)
			c.setElectionTimeout(testElection)
			then(c, a)
			for range (long + testElection) / testHeartbeat {
				c.pass(testHeartbeat)
				for _, m := range c.members {
					require.GreaterOrEqual(t, c.now+m.hard.Lease, m.promise.until, m.id)
				}
			}
			for _, m := range c.members {
				require.LessOrEqual(t, m.hard.Lease, testElection, m.id)
			}
		})
	}
}

// A write for each heartbeat would keep the promise from ever counting.
func TestStoredLeaseStaysWhileTheLeaderAsksForIt(t *testing.T) {
	c, a := leased(t)
	a.SetTimeouts(c.now, Timeouts{Election: testElection + 1, Heartbeat: testHeartbeat})
	c.pass(3 * testHeartbeat)
	b := c.member("b")
	writes := b.log.Seq()
	c.pass(10 * testElection)
	require.Equal(t, writes, b.log.Seq())
}
