package core

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// intercept keeps the messages with a body of that type from their receivers.
func intercept[B raft.Body](c *cluster) *[]raft.Message {
	held := new([]raft.Message)
	c.lose = func(m *raft.Message) bool {
		if only[B](m) {
			*held = append(*held, *m)
		}
		return only[B](m)
	}
	return held
}

// Batches and replies are lost, repeated and reordered, and the leader is short of room.
func TestForwardedCommandsAreAppendedOnceAndInOrder(t *testing.T) {
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			chance := rand.New(rand.NewPCG(seed, 0))
			c := newClusterOf(t, func(o *Options) {
				o.Replication.BatchBytes = 100
				if o.ID == "a" {
					o.MaxPendingBytes, o.Replication.WindowBytes = 200, 500
				}
			}, "a", "b")
			a, b := c.elect("a"), c.member("b")
			var late []raft.Message
			deepest := uint32(0)
			c.lose = func(m *raft.Message) bool {
				if p, ok := m.Body.(*message.Propose); ok {
					deepest = max(deepest, p.Unanswered)
				} else if !only[*message.ProposeReply](m) {
					return false
				}
				late = append(late, *m)
				return chance.IntN(3) == 0
			}
			var want []string
			for i := range 100 {
				want = append(want, strconv.Itoa(i))
				b.Propose(c.now, []Proposal{{ID: uint64(i), Data: []byte(want[i])}})
				c.passBy(forward.MinPause, forward.MinPause)
				c.inFlight = append(c.inFlight, late[chance.IntN(len(late))])
			}
			c.lose = nil
			c.pass(2 * testElection)
			require.Equal(t, want, a.commands())
			require.Len(t, b.placed, len(want))
			for i, p := range b.placed {
				require.Equal(t, want[i], string(a.applied[p.At.Index-1].Data))
				require.EqualValues(t, i, p.ID)
			}
			require.Positive(t, deepest)
			require.Zero(t, b.pendingBytes)
		})
	}
}

func TestLostWindowOfBatchesIsRecoveredTogether(t *testing.T) {
	for _, lose := range []func(*raft.Message) bool{
		only[*message.Propose], only[*message.ProposeReply],
	} {
		c := newClusterOf(t, func(o *Options) { o.Replication.BatchBytes = 1 }, "a", "b")
		a, b := c.elect("a"), c.member("b")
		c.lose = lose
		b.fill(2 * forward.MaxInFlight)
		c.pass(testElection)
		require.Equal(t, forward.MaxInFlight, b.forwards.InFlight())
		c.lose = nil
		c.pass(2 * b.times.repeat)
		require.Len(t, b.placed, 2*forward.MaxInFlight)
		require.Len(t, a.commands(), 2*forward.MaxInFlight)
		require.LessOrEqual(t, a.leading.forwarded.Sizes().Replies, forward.MaxInFlight)
	}
}

// A follower that has lost the leader for a moment reports its batches as unknown. They neither
// hold up later ones, nor are they appended after them.
func TestAbandonedBatchesAreSkipped(t *testing.T) {
	c := newClusterOf(t, func(o *Options) { o.Replication.BatchBytes = 1 }, "a", "b")
	a, b := c.elect("a"), c.member("b")
	held := intercept[*message.Propose](c)
	b.propose("1", "2")
	c.settle()
	a.Receive(c.now, (*held)[1])
	b.setRole(Follower, "", nil)
	c.lose = nil
	c.pass(testHeartbeat)
	b.propose("3")
	c.inFlight = append(c.inFlight, *held...)
	c.settle()
	require.Equal(t, []string{"3"}, a.commands())
	require.True(t, b.placed[0].Unknown && b.placed[1].Unknown)
	require.Zero(t, a.leading.forwarded.Sizes().Waiting)
}

// Within a round trip of a local network, all that comes joins one next request.
func TestFastLinkHasOneRequestInFlight(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.elect("a"), c.member("b")
	c.pass(testHeartbeat)
	began := c.now
	for id := range uint64(20) {
		a.Read(c.now, id)
		a.pump()
		b.Read(c.now, id)
		b.propose("x")
		c.now += 50 * time.Microsecond
	}
	require.Len(t, c.inFlight, 3, "a round, a question and a batch")
	require.Equal(t, began+forward.MinPause, b.NextDeadline())
	c.settle()
	require.Len(t, a.reads, 20)
	require.Len(t, b.reads, 20)
	require.Len(t, b.placed, 20)
	require.EqualValues(t, 2, b.lastForward)
}

func TestLeaderKeepsLittleForASenderThatIgnoresTheWindow(t *testing.T) {
	c := newClusterOf(t, func(o *Options) { o.Replication.WindowBytes = 1000 }, "a", "b")
	a := c.elect("a")
	refused := slices.Repeat([]message.Command{{ExpectTerm: 99}}, 1<<15) // half of what is kept
	for i := range uint32(8) {
		a.from("b", a.term(),
			&message.Propose{Sender: 1, Seq: 1 + uint64(i), Unanswered: i, Commands: refused})
	}
	require.LessOrEqual(t, a.leading.forwarded.Sizes().Replies, 3)
	for i := range uint64(8) { // after a gap
		a.from("b", a.term(),
			&message.Propose{Sender: 1, Seq: 100 + i, Unanswered: 50, Commands: refused})
	}
	require.Equal(t, 1, a.leading.forwarded.Sizes().Waiting)
}

// Learners come and go under one leader. One of them is added again, and then the network delivers
// a second copy of a batch that it had forwarded before.
func TestLateCopyOfABatchFromAMemberThatCameBack(t *testing.T) {
	c := newCluster(t, "a")
	a := c.elect("a")
	var copies []raft.Message
	c.lose = func(m *raft.Message) bool {
		if b, ok := m.Body.(*message.Propose); ok && len(b.Commands) > 0 && m.From == "f" {
			copies = append(copies, *m)
		}
		return false
	}
	ids := []raft.PeerID{"f", "g", "h", "i", "j"}
	for _, id := range ids {
		m := c.add(id)
		a.must(edit(message.EditAddLearner, id))
		m.propose("from " + string(id))
		c.pass(testHeartbeat)
		a.must(edit(message.EditRemove, id))
	}
	a.must(edit(message.EditAddLearner, "f"))
	c.inFlight = slices.Clone(copies[:1])
	c.pass(testElection)
	require.Equal(t, []string{"from f", "from g", "from h", "from i", "from j"}, a.commands())
}

// forwardAs delivers the first batch of a process of b that has just started.
func (m *member) forwardAs(sender uint64) {
	m.from("b", m.term(), &message.Propose{Sender: sender, Seq: 1, Commands: []message.Command{{}}})
}

func TestLateCopyOfABatchFromManyRestartsAgo(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	for sender := range uint64(2 * forward.MaxStarts) {
		a.forwardAs(1 + sender)
	}
	last := a.log.Last()
	a.forwardAs(1)
	require.Equal(t, last, a.log.Last())
}

func TestLeaderThatCanRememberNoMoreSendersEndsItsTerm(t *testing.T) {
	slow.Test(t)
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	last := a.log.Last()
	refused := []message.Command{{ExpectTerm: 99}}
	for sender := uint64(1); a.role == Leader; sender++ {
		require.Less(t, sender, uint64(100_000))
		a.Receive(c.now, raft.Message{
			Cluster: "test", Group: "g", From: "b", To: "a", Term: 1,
			Body: &message.Propose{Sender: sender, Seq: 1, Commands: refused},
		})
		a.out.Messages = nil
	}
	require.Equal(t, last, a.log.Last())
	c.pass(4 * testElection)
	require.Zero(t, c.leader().leading.forwarded.Sizes())
}

func TestForwardedCommandIsAppendedOnce(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	b := c.member("b")
	c.lose = func(m *raft.Message) bool { _, ok := m.Body.(*message.ProposeReply); return ok }
	b.propose("x")
	b.propose("y")
	c.settle()
	require.Equal(t, []string{"x"}, a.commands(), "one batch is in flight at a time")
	c.pass(3 * testHeartbeat)
	require.Empty(t, b.placed, "the answer is lost")
	c.lose = nil
	c.pass(3 * testHeartbeat)
	require.Equal(t, []string{"x", "y"}, a.commands())
	require.Equal(t, []string{"x", "y"}, b.commands())
	require.Equal(t, raft.LogID{Term: 1, Index: 3}, b.placed[0].At)
	require.Zero(t, b.pendingBytes)
}

func TestForwardedCommandIsUnknownOnceTheLeaderIsLost(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	b := c.member("b")
	a.crash()
	b.propose("x")
	b.propose("y")
	c.pass(3 * testElection)
	require.Len(t, b.placed, 2)
	require.True(t, b.placed[0].Unknown)
	require.False(t, b.placed[1].Unknown, "never sent")
	require.ErrorIs(t, b.placed[1].Err, raft.ErrNoLeader)
	require.Zero(t, b.pendingBytes)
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

// What members can't decode, or only a leader makes, must not get into the log.
func TestForwardedEntriesThatAreRefused(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	last := a.log.Last()
	unknown := (&message.RestoreChunk{}).Encode()
	unknown[12] = 1 << 7
	a.from("b", a.term(), &message.Propose{Sender: 1, Seq: 1, Commands: []message.Command{
		{Data: unknown, Kind: raft.EntryRestore}, {Data: []byte("short"), Kind: raft.EntryRestore},
		{Data: make([]byte, message.SessionHead), Kind: raft.EntrySession},
		{Kind: raft.EntryNoop}, {Data: []byte("short"), Kind: raft.EntryConfiguration},
	}})
	a.Propose(c.now, []Proposal{{ID: 1, Data: unknown, Kind: raft.EntryRestore}})
	a.pump()
	require.Equal(t, last, a.log.Last())
	require.ErrorIs(t, a.placed[0].Err, raft.ErrCorrupt)
}

// A member restarts again and again in one leader's term, and forwards a command each time.
func TestLeaderForgetsOldForwardedBatches(t *testing.T) {
	slow.Test(t)
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	b := c.member("b")
	var senders []uint64
	for range 1100 {
		b.restart()
		senders = append(senders, b.o.StartNonce)
		c.pass(2 * testHeartbeat)
		b.placed = nil
		b.propose("x")
		c.settle()
		require.Len(t, b.placed, 1)
		require.NoError(t, b.placed[0].Err)
	}
	require.Equal(t, raft.Term(1), a.term())
	require.LessOrEqual(t, a.leading.forwarded.Sizes().Members, 2*len(c.members))
	require.Equal(t, forward.MaxStarts, a.leading.forwarded.Sizes().Starts)
	last := a.log.Last()
	a.from("b", a.term(), &message.Propose{
		Sender: senders[len(senders)-forward.MaxStarts], Seq: 1, Commands: []message.Command{{}},
	})
	require.Equal(t, last, a.log.Last(), "a batch from an earlier start is not taken again")
}
