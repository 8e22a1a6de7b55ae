package core

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/message"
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

// Batches and replies are lost, repeated and reordered, between members of any two releases, and
// the leader is short of room.
func TestForwardedCommandsAreAppendedOnceAndInOrder(t *testing.T) {
	for seed := range uint64(24) {
		old := [...]raft.PeerID{"", "", "a", "b"}[seed%4]
		t.Run(fmt.Sprint(seed, old), func(t *testing.T) {
			chance := rand.New(rand.NewPCG(seed, 0))
			c := newClusterOf(t, func(o *Options) {
				oldReleaseIf(o.ID == old, o)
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
			c.pass(testElection)
			require.Equal(t, want, a.commands())
			require.Len(t, b.placed, len(want))
			for i, p := range b.placed {
				require.Equal(t, want[i], string(a.applied[p.At.Index-1].Data))
				require.EqualValues(t, i, p.ID)
			}
			require.Equal(t, old == "", deepest > 0)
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

func TestAnswerSettlesEarlierReadsOfItsKindOnly(t *testing.T) {
	c := newClusterOf(t, func(o *Options) { o.LeaseReads = true }, "a", "b")
	c.elect("a")
	b := c.member("b")
	c.pass(3 * testHeartbeat)
	held := intercept[*message.ReadIndexReply](c)
	for id, read := range []func(time.Duration, uint64){b.Read, b.Read, b.Read, b.LeaseRead} {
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

func TestCommitIndexMayOvertakeItsEntries(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, far := c.elect("a"), c.member("c")
	c.pass(testHeartbeat)
	a.propose("x")
	at := slices.IndexFunc(c.inFlight, func(m raft.Message) bool { return m.To == "c" })
	entries := c.inFlight[at]
	c.inFlight = slices.Delete(c.inFlight, at, at+1)
	c.settle()
	c.passBy(announceAfter, announceAfter)
	require.Empty(t, far.commands())
	far.Receive(c.now, entries)
	far.pump()
	require.Equal(t, []string{"x"}, far.commands())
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
