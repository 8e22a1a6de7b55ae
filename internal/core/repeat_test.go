package core

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// Here requests, answers and promises come more than once.

// The members are the same as before, but were others in between.
func TestIfIndexNoticesWhatWasChangedBack(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	c.add("d")
	first := a.Status().Configuration.Index
	add := edit(message.EditAdd, "d")
	for range 2 { // the second time because the answer was lost
		id := a.changeIf(first, add)
		c.pass(5 * testHeartbeat)
		r, done := a.outcome(id)
		require.True(t, done)
		require.NoError(t, r.Err)
	}
	a.must(edit(message.EditRemove, "d"))
	for _, e := range []message.Edit{add, edit(message.EditRemove, "c")} {
		r, done := a.outcome(a.changeIf(first, e))
		require.True(t, done)
		require.ErrorIs(t, r.Err, raft.ErrConfigurationStale)
	}
	c.settled(voters("a", "b", "c"))
}

// A rejection arrives a second time, when the follower has long had the entry and is being
// probed once more.
func TestLateRejectionIsNotMistakenForALostLog(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	var late raft.Message
	lost := false
	c.lose = func(m *raft.Message) bool {
		switch b := m.Body.(type) {
		case *message.AppendEntriesReply:
			if b.Reject && m.From == "b" {
				late = *m
			}
		case *message.AppendEntries:
			if m.To == "b" && len(b.Entries) > 0 && !lost {
				lost = true
				return true
			}
		}
		return false
	}
	a.propose("x")
	c.pass(6 * testHeartbeat)
	require.NotNil(t, late.Body)
	has := a.peer("b").Match
	require.Equal(t, a.Status().Last.Index, has)
	c.member("b").restart() // so it is probed
	c.lose = func(m *raft.Message) bool {
		return m.From == "b" && only[*message.AppendEntriesReply](m)
	}
	c.pass(5 * testHeartbeat)
	require.Equal(t, "probe", a.Status().Peers[0].State)
	a.Receive(c.now, late)
	require.False(t, a.Status().Peers[0].LostLog)
	require.Equal(t, has, a.peer("b").Match)

	b := c.member("b") // now its log is really lost: an older copy of its directory is put back
	b.crash()
	b.stored = b.stored[:1]
	b.start()
	c.lose = nil
	c.pass(5 * testHeartbeat)
	require.True(t, a.Status().Peers[0].NoVote)
}

// A request of an earlier term arrives late, and the same member leads again. The answer only tells
// the term: if it counted as a rejection, the leader would search the follower's log from the
// beginning, or have it install a snapshot.
func TestAnswerToAnOldTermIsNoRejection(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	a.propose("x")
	c.settle()
	late := raft.Message{
		Cluster: "test", Group: "g", From: "a", To: "b", Term: a.term(),
		Body: &message.AppendEntries{Prev: a.tail.Last()},
	}
	a.restart()
	c.lose = func(m *raft.Message) bool { return m.To == "b" && !only[*message.RequestVote](m) }
	c.elect("a")
	require.Less(t, late.Term, b.term())
	next := a.peer("b").Next
	b.Receive(c.now, late)
	c.settle()
	require.Equal(t, next, a.peer("b").Next)
}

// It is sent again only if it was lost, however long the link takes.
func TestForwardedBatchIsSentOnce(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	var held []raft.Message // on a slow link, in their order
	c.lose = func(m *raft.Message) bool {
		if only[*message.Propose](m) {
			held = append(held, *m)
			return true
		}
		return false
	}
	b := c.member("b")
	b.propose("x")
	c.pass(5 * testElection)
	bytes := 0
	for i := range held {
		for _, cmd := range held[i].Body.(*message.Propose).Commands {
			bytes += len(cmd.Data)
		}
	}
	require.Equal(t, 1, bytes)
	c.lose = nil
	c.inFlight = append(c.inFlight, held...)
	c.settle()
	require.Len(t, b.placed, 1)
	require.NoError(t, b.placed[0].Err)
	require.Equal(t, []string{"x"}, a.commands())

	batches := 0
	c.lose = func(m *raft.Message) bool {
		p, ok := m.Body.(*message.Propose)
		if !ok || len(p.Commands) == 0 {
			return false
		}
		batches++
		return batches == 1
	}
	b.propose("y")
	c.pass(3 * testHeartbeat)
	require.Equal(t, 2, batches)
	require.Len(t, b.placed, 2)
	require.NoError(t, b.placed[1].Err)
	require.Equal(t, []string{"x", "y"}, a.commands())
}

// A command that a member forwarded before it restarted arrives late, after one that it has
// forwarded since. The leader must not take that for another restart.
func TestLateBatchFromBeforeARestart(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	c.settle()
	var late []raft.Message
	c.lose = func(m *raft.Message) bool {
		if only[*message.Propose](m) {
			late = append(late, *m)
			return true
		}
		return false
	}
	b.propose("before")
	c.settle()
	c.lose = nil
	b.restart()
	c.pass(2 * testHeartbeat)
	b.placed = nil
	b.propose("x")
	c.settle()
	for range 2 {
		a.Receive(c.now, late[0])
	}
	b.propose("y")
	c.pass(5 * testHeartbeat)
	require.Len(t, b.placed, 2)
	require.Equal(t, []string{"x", "before", "y"}, a.commands())
}

// A leader that has no room keeps one batch of each follower, and answers when there is room.
func TestForwardedBatchWaitsForRoom(t *testing.T) {
	limit := func(o *Options) { o.MaxPendingBytes = 200 }
	c := newClusterOf(t, limit, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	c.settle()
	sent := 0
	c.lose = func(m *raft.Message) bool {
		if p, ok := m.Body.(*message.Propose); ok && len(p.Commands) > 0 {
			sent++
		}
		return only[*message.AppendEntries](m) // so nothing is committed
	}
	for a.pendingBytes+100 <= a.o.MaxPendingBytes {
		a.propose("full")
	}
	b.propose(strings.Repeat("x", 100))
	c.pass(5 * testHeartbeat)
	require.Empty(t, b.placed)
	require.Equal(t, 1, sent)
	c.lose = nil
	c.pass(5 * testHeartbeat)
	require.Len(t, b.placed, 1)
	require.NoError(t, b.placed[0].Err)
	require.Len(t, a.commands(), len(a.placed)+1)
	require.Zero(t, a.pendingBytes)
}

// The message is sent once in a heartbeat interval.
func TestReadsDoNotRepeatInstallSnapshot(t *testing.T) {
	c, a := compacted(t)
	named := 0
	c.lose = func(m *raft.Message) bool {
		if only[*message.InstallSnapshot](m) {
			named++
		}
		return false
	}
	for n := range 100 {
		a.Read(c.now, uint64(n)+1)
		c.settle()
	}
	require.Len(t, a.reads, 100)
	require.Zero(t, named)
	c.pass(10 * testHeartbeat)
	require.Equal(t, 10, named)
}

// The disk hangs, and old copies of the leader's messages arrive, the latest one first.
func TestOldCopiesAddNoHeldMessages(t *testing.T) {
	c := newCluster(t, "a", "b")
	a := c.elect("a")
	c.settle()
	b := c.member("b")
	b.hold = true
	var copies []raft.Message
	c.lose = func(m *raft.Message) bool {
		if only[*message.AppendEntries](m) {
			copies = append(copies, *m)
		}
		return false
	}
	for range 10 {
		a.propose("x")
		c.settle()
	}
	require.GreaterOrEqual(t, len(copies), 10)
	before := len(b.heldMessages)
	for _, m := range slices.Backward(copies) {
		b.Receive(c.now, m)
		b.pump()
	}
	require.Len(t, b.heldMessages, before)
	b.hold = false
	b.finishWrites(len(b.writes))
	c.settle()
	require.Equal(t, a.Status().Last.Index, a.Status().Committed)
}

// The disk hangs in a new term, and the leader keeps asking.
func TestRepeatedAnswersAreHeldOnce(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	meta := f.install.Meta
	f.snap = meta
	a.restart()
	f.hold = true
	c.now += testElection
	c.elect("a")
	f.Installed(c.now, meta, true)
	f.pump()
	c.pass(5 * testElection)
	require.LessOrEqual(t, len(f.heldMessages), 3)
	f.hold = false
	f.finishWrites(len(f.writes))
	c.pass(5 * testHeartbeat)
	require.Equal(t, "replicate", a.Status().Peers[1].State)
}

// A restarted follower first verifies what it has. That it advances is progress, although it has
// less than before the restart.
func TestRestartedInstallKeepsTheLog(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	first := f.install.Meta.Last
	f.InstallProgress(c.now, first, 1<<30)
	a.propose("more")
	c.settle()
	a.save() // there is a newer one to be offered
	c.pass(9 * testElection)
	f.restart()
	c.pass(9 * testElection)
	for n := range 10 {
		f.InstallProgress(c.now, first, int64(n+1)<<20)
		a.propose("more")
		c.pass(9 * testElection)
		a.save()
	}
	require.Equal(t, first, f.install.Meta.Last)
	require.LessOrEqual(t, a.Status().First, first.Index+1, "the log after it is kept")
}
