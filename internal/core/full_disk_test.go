package core

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const noLimit = math.MaxInt64

// fillDisk leaves a member's log with less room than any command gets.
func (m *member) fillDisk() { m.Room(m.c.now, reserveBytes) }

func (m *member) refused(t *testing.T, want error) {
	t.Helper()
	before := len(m.placed)
	m.propose("refused")
	require.Len(t, m.placed, before+1)
	require.ErrorIs(t, m.placed[before].Err, want)
	require.False(t, m.placed[before].Unknown, "it is safe to try again")
}

// It refuses commands, keeps the group together, and hands over to a member that has room.
func TestLeaderWithFullDisk(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	a.propose("one")
	c.settle()
	b.fillDisk()
	c.pass(testElection)
	a.propose("two") // a and c are a quorum
	c.settle()
	require.Equal(t, []string{"one", "two"}, a.commands())
	require.Equal(t, []string{"one"}, b.commands(), "a follower refuses what does not fit")

	a.fillDisk()
	a.refused(t, raft.ErrDiskFull)
	c.pass(3 * testElection)
	require.Equal(t, Leader, c.member("c").role, "the only one with room leads")
	c.member("c").refused(t, raft.ErrDiskFull) // alone it could not commit

	a.Room(c.now, noLimit)
	c.pass(testElection)
	c.member("c").propose("three")
	b.Room(c.now, noLimit)
	c.pass(testElection)
	for _, m := range c.members {
		require.Equal(t, []string{"one", "two", "three"}, m.commands(), "member %s", m.id)
	}
}

// A follower that had to refuse a command could not store the change that replaces the dead voter.
func TestLeaderLearnsOfAFullFollowerBeforeTheNextHeartbeat(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	c.member("c").crash()
	c.pass(2 * testElection)

	b.Room(c.now, BarelyFull)
	c.settle()
	a.refused(t, raft.ErrDiskFull)

	b.Room(c.now, noLimit)
	c.pass(testHeartbeat)
	a.propose("one")
	c.settle()
	require.Equal(t, []string{"one"}, a.commands())
}

func TestFullLeaderSendsCallersToItsSuccessor(t *testing.T) {
	for name, fill := range map[string]func(*member){
		"full": (*member).fillDisk,
		"filled by a write in flight": func(m *member) {
			m.Room(m.c.now, lowBytes+raft.FrameHead+10)
			m.propose("last")
		},
	} {
		c := newCluster(t, "a", "b", "c")
		a, b := c.elect("a"), c.member("b")
		c.pass(testElection)
		a.hold = true
		fill(a)
		a.refused(t, raft.ErrTransferring)
		a.hold = false
		a.finishWrites(len(a.writes))
		c.pass(testHeartbeat)
		require.True(t, b.role == Leader || c.member("c").role == Leader, name)
	}
}

// The group still has a leader, even a new one, which serves reads. No member hands over to
// another, which would use up the reserve.
func TestAllDisksFull(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("one")
	c.settle()
	for _, m := range c.members {
		m.fillDisk()
	}
	c.pass(50 * testElection)
	require.Equal(t, Leader, a.role)
	require.Equal(t, raft.Term(1), a.term())
	a.refused(t, raft.ErrDiskFull)

	a.crash()
	b := c.elect("b")
	b.Read(c.now, 7)
	c.pass(testElection)
	require.Equal(t, []ReadReady{{ID: 7, Index: b.log.Last().Index}}, b.reads)
	b.refused(t, raft.ErrDiskFull)
}

// Commands that are not written yet take part of the room.
func TestRoomCountsCommandsInFlight(t *testing.T) {
	c := newCluster(t, "a")
	a := c.elect("a")
	a.hold = true
	const size = 100_000
	a.Room(c.now, lowBytes+4*size)
	const fits = 3
	for range fits + 3 {
		a.propose(strings.Repeat("x", size))
	}
	taken := 0
	for _, p := range a.placed {
		if p.Err == nil {
			taken++
		} else {
			require.ErrorIs(t, p.Err, raft.ErrDiskFull)
		}
	}
	require.Equal(t, fits, taken)
	a.hold = false
	a.finishWrites(len(a.writes))
	a.Room(c.now, noLimit)
	a.propose("more")
	require.NoError(t, a.placed[len(a.placed)-1].Err)
}

// The leader's disk is too small for the command.
func TestLargeCommandMovesLeadershipToALargerDisk(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.Room(c.now, lowBytes+100_000)
	a.propose("small")
	c.settle()
	c.pass(5 * testElection)
	require.Equal(t, Leader, a.role)
	large := strings.Repeat("x", 200_000)
	a.propose(large)
	require.ErrorIs(t, a.placed[len(a.placed)-1].Err, raft.ErrTransferring)
	c.pass(5 * testElection)
	require.NotEqual(t, Leader, a.role)
	for _, m := range c.members {
		if m.role == Leader {
			m.propose(large)
		}
	}
	c.pass(testElection)
	require.Equal(t, []string{"small", large}, c.member("b").commands())
}

func TestFollowerWithFullDiskIsNotSentCommandsAgain(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	b.fillDisk()
	c.pass(testElection)
	entries := 0
	c.lose = func(m *raft.Message) bool {
		if e, ok := m.Body.(*message.AppendEntries); ok && m.To == "b" {
			entries += len(e.Entries)
		}
		return false
	}
	a.fill(100)
	c.pass(testElection)
	entries = 0
	a.fill(100)
	c.pass(20 * testElection)
	require.Len(t, a.commands(), 200)
	require.Zero(t, entries)
	b.Room(c.now, noLimit)
	c.pass(testElection)
	require.Len(t, b.commands(), 200)
}

// A follower whose disk is about to be full still takes the commands that the leader accepted
// before it knew. So the next leader's first entry can follow them, and the group continues.
func TestCommandsInFlightFitOnAFullDisk(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	c.lose = func(m *raft.Message) bool { return m.To == "b" }
	a.propose("late")
	c.settle()
	for _, m := range c.members {
		m.Room(c.now, lowBytes-1)
	}
	a.crash()
	c.lose = nil
	d := c.elect("c")
	c.pass(testElection)
	require.Equal(t, []string{"late"}, b.commands())
	require.Equal(t, []string{"late"}, d.commands())
	d.refused(t, raft.ErrDiskFull)
}

// A follower that needs them installs a snapshot, if one covers them. If not, the leader has
// lost what it had acknowledged.
func TestUnreadableEntries(t *testing.T) {
	keep := func(o *Options) { o.TrailingEntries = 1000 }
	c := newClusterOf(t, keep, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	b.crash()
	a.fill(200)
	c.settle()
	a.unreadable = true
	a.save()
	b.start()
	c.pass(testElection)
	require.Equal(t, 1, a.failures)
	require.False(t, a.down)
	require.NotNil(t, b.install, "b is told to install the snapshot")
	require.Equal(t, a.snap.Last, b.install.Meta.Last)
	require.Equal(t, Leader, a.role)

	c = newCluster(t, "a", "b", "c")
	a, b = c.elect("a"), c.member("b")
	b.crash()
	a.fill(200)
	c.settle()
	a.unreadable = true
	b.start()
	c.pass(testElection)
	require.True(t, a.down)
}

// The leader keeps only so much of the log for a follower that installs a snapshot.
func TestLogKeptForASlowInstallIsBounded(t *testing.T) {
	const bound = 4 << 20
	c := newClusterOf(t, func(o *Options) { o.CatchUpBytes = bound }, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	b.crash()
	write := func(bytes int) {
		for ; bytes > 0; bytes -= 100_000 {
			a.propose(strings.Repeat("x", 100_000))
			c.settle()
		}
		c.now += time.Millisecond
		a.save()
	}
	write(1 << 20)
	b.start()
	c.pass(testElection)
	require.NotNil(t, b.install)
	first := a.log.First()
	write(2 << 20)
	require.Equal(t, first, a.log.First(), "b needs what follows its snapshot")
	write(6 << 20)
	kept := int(a.log.Last().Index - a.log.First())
	require.InDelta(t, bound, kept*100_000, 500_000)
}

// A snapshot lets old entries go. It is wanted once each time that the disk becomes full.
func TestFullDiskWantsASnapshot(t *testing.T) {
	c := newCluster(t, "a")
	a := c.elect("a")
	c.settle()
	for range 2 {
		var o Output
		a.fillDisk()
		require.True(t, a.Take(&o))
		require.True(t, o.MakeRoom)
		a.fillDisk()
		require.False(t, a.Take(&o))
		require.False(t, o.MakeRoom)
		a.Room(c.now, noLimit)
		require.False(t, a.Take(&o))
	}
}

// After a refusal nothing is written, so the store reports no new free space, and a snapshot may not fit on the disk.
func TestRefusalForLackOfRoomCompactsTheLog(t *testing.T) {
	for _, id := range []raft.PeerID{"a", "b"} {
		t.Run(string(id), func(t *testing.T) {
			c := newCluster(t, "a", "b", "c")
			a, m := c.elect("a"), c.member(id)
			m.SetRetention(c.now, Retention{TrailingEntries: 100})
			a.fill(10)
			c.pass(testElection)
			m.save()
			m.Room(c.now, lowBytes)
			c.settle()
			require.EqualValues(t, 1, m.Status().First, "the log keeps its trailing entries while it has room")

			a.propose(strings.Repeat("x", lowBytes))
			c.settle()
			require.True(t, m.DiskFull())
			require.Equal(t, m.Covered()+1, m.Status().First)
		})
	}
}

// Until its next heartbeat is answered, the leader does not know that the follower takes nothing.
func TestLeaderDoesNotKeepSendingToAMemberAtItsBound(t *testing.T) {
	c := newClusterOf(t, func(o *Options) {
		o.BoundsBacklog, o.CatchUpBytes, o.CacheBytes = true, 1, 1<<30
	}, "a", "b", "c")
	a, hung := c.elect("a"), c.member("c")
	hung.stuck = true
	for range 30 {
		a.propose(strings.Repeat("x", 200<<10))
		c.settle() // fails if the messages never stop
	}
	require.True(t, hung.Backlogged())
	require.Less(t, hung.index()+2, a.index())

	hung.stuck = false
	hung.Applied(c.now, hung.log.Dispatched())
	c.pass(2 * testElection)
	require.Equal(t, a.index(), hung.index())
}

func TestShedKeepsEntriesOnlyForResponsiveFollowers(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.SetRetention(c.now, Retention{TrailingEntries: 100})
	c.member("c").hold = true
	has := a.Status().Last.Index
	a.propose("covered")
	c.settle()
	a.save()
	a.propose("not covered")
	c.settle()
	require.EqualValues(t, 1, a.Status().First)

	a.Shed(c.now, a.Status().Last.Index)
	require.Equal(t, has+1, a.Status().First)

	c.member("c").crash()
	c.pass(2 * a.o.ElectionTimeout)
	a.Shed(c.now, a.Status().Last.Index)
	require.Equal(t, a.Status().Last.Index, a.Status().First)
}
