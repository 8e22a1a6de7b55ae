package core

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// from delivers a message from a peer, which need not exist.
func (m *member) from(id raft.PeerID, term raft.Term, b raft.Body) {
	m.Receive(m.c.now, raft.Message{
		Cluster: "test", Group: "g", From: id, To: m.id, Term: term, Body: b,
	})
	m.pump()
}

func TestNonMemberCannotLead(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	a.propose("x")
	c.settle()
	forged, _ := raft.MakeEntry(nil, 9, a.index()+1, raft.EntryCommand, []byte("forged"))
	for _, term := range []raft.Term{1, 2, 1 << 40, 1<<64 - 1} {
		for _, m := range c.members {
			m.from("z", term, &message.Heartbeat{Round: 1, Commit: 100})
			m.from("z", term, &message.AppendEntries{
				Prev: a.tail.Last(), Entries: []raft.Entry{forged}, Commit: 100,
			})
			m.from("z", term, &message.RequestVote{Transfer: true, Last: raft.LogID{Term: 9, Index: 99}})
			m.from("z", term, &message.HeartbeatReply{Round: 1})
			m.from("z", term, &message.TimeoutNow{})
		}
	}
	c.pass(10 * testElection)
	for _, m := range c.members {
		require.Equal(t, raft.Term(1), m.term())
		require.Equal(t, raft.PeerID("a"), m.leader)
		require.Equal(t, []string{"x"}, m.commands())
		require.Greater(t, m.Status().Refusals, uint64(10))
		require.LessOrEqual(t, len(m.Status().Refused), maxRefused)
	}
}

// All members of a group may be new to one that was away for long. It learns the configuration
// from a voter that it knows, even a removed one. If it is strict, it takes no other peer's word.
func TestReturningMemberFollowsALeaderItDoesNotKnow(t *testing.T) {
	for _, known := range []bool{true, false} {
		c := newClusterOf(t, strict, "a", "b", "c")
		c.elect("a")
		c.settle()
		away := c.member("c")
		away.crash()
		for _, id := range []raft.PeerID{"d", "e"} {
			c.add(id)
			c.leader().must(edit(message.EditAdd, id))
		}
		for _, id := range []raft.PeerID{"a", "b"} {
			c.leader().must(edit(message.EditRemove, id))
			c.pass(3 * testElection)
			if id == "a" || !known {
				c.member(id).crash()
			}
		}
		c.leader().propose("y")
		away.start()
		c.pass(2 * testElection)
		if known {
			require.Equal(t, []string{"y"}, away.commands())
			continue
		}
		c.pass(100 * testElection)
		require.Empty(t, away.commands())
		require.NotEmpty(t, away.Status().Refused, "an operator has to look")
	}
}

// A removed member claims to lead while the members of the group restart one after the other.
func TestRemovedMemberCannotClaimToLead(t *testing.T) {
	c := newClusterOf(t, strict, "a", "b", "c", "x")
	c.elect("a").must(edit(message.EditRemove, "x"))
	c.leader().propose("acknowledged")
	c.pass(2 * testElection)
	for _, m := range c.members {
		m.crash()
	}
	forged, _ := raft.MakeEntry(nil, 1000, 2, raft.EntryCommand, []byte("forged"))
	for _, m := range c.members[:3] {
		m.start()
		for range 6 * testElection / testHeartbeat {
			c.pass(testHeartbeat)
			for _, v := range c.members[:3] {
				if !v.down {
					v.from("x", 1000, &message.Members{Configuration: raft.Configuration{
						Index: 1000, Voters: peersOf("x"),
					}})
					v.from("x", 1000, &message.Heartbeat{Round: 1})
					v.from("x", 1000, &message.AppendEntries{
						Prev: raft.LogID{Index: 1}, Entries: []raft.Entry{forged},
					})
				}
			}
		}
	}
	c.pass(10 * testElection)
	require.Equal(t, []string{"acknowledged"}, c.leader().commands())
}

// A learner may lie about terms, so it can end a term only now and then.
func TestLearnerCannotKeepTheGroupBusyWithElections(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.add("d")
	c.leader().must(edit(message.EditAddLearner, "d"))
	c.lose = func(m *raft.Message) bool { return m.From == "d" }
	before := c.leader().term()
	for range 100 * testElection / testHeartbeat {
		for _, m := range c.members[:3] {
			m.from("d", m.term()+1, &message.HeartbeatReply{Round: 1})
		}
		c.pass(testHeartbeat)
	}
	require.LessOrEqual(t, c.leader().term()-before,
		raft.Term(2*100*testElection/c.leader().times.outsiderTerm+2))
}

// What members can't decode, or only a leader makes, must not get into the log.
func TestForwardedEntriesThatAreRefused(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.settle()
	last := a.tail.Last()
	unknown := (&message.RestoreChunk{}).Encode()
	unknown[12] = 1 << 7
	a.from("b", a.term(), &message.Propose{Sender: 1, Seq: 1, Commands: []message.Command{
		{Data: unknown, Kind: raft.EntryRestore}, {Data: []byte("short"), Kind: raft.EntryRestore},
		{Data: make([]byte, message.SessionHead), Kind: raft.EntrySession},
		{Kind: raft.EntryNoop}, {Data: []byte("short"), Kind: raft.EntryConfiguration},
	}})
	a.Propose(c.now, []Proposal{{ID: 1, Data: unknown, Kind: raft.EntryRestore}})
	a.pump()
	require.Equal(t, last, a.tail.Last())
	require.ErrorIs(t, a.placed[0].Err, raft.ErrCorrupt)
}

// A member restarts again and again in one leader's term, and forwards a command each time.
func TestLeaderForgetsOldForwardedBatches(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	b := c.member("b")
	var senders []uint64
	for range 1100 {
		b.restart()
		senders = append(senders, b.o.Sender)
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
	last := a.tail.Last()
	a.from("b", a.term(), &message.Propose{
		Sender: senders[len(senders)-forward.MaxStarts], Seq: 1, Commands: []message.Command{{}},
	})
	require.Equal(t, last, a.tail.Last(), "a batch from an earlier start is not taken again")
}

// Random messages come from every peer, also from the leader and other voters.
func TestNoMessageBreaksAnInvariant(t *testing.T) {
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 1))
		c := newCluster(t, "a", "b", "c")
		c.add("z")
		c.elect("a").propose("x", "y")
		c.settle()
		if r.IntN(2) == 0 {
			c.member("a").save()
		}
		var last raft.Message
		require.NotPanics(t, func() {
			defer func() {
				var broken *invariant.Violation
				if err, _ := recover().(error); errors.As(err, &broken) {
					panic(fmt.Sprintf("seed %d: %v after %T %+v of %s", seed, err, last.Body, last.Body,
						last.From))
				} else if err != nil {
					panic(err)
				}
			}()
			victim := c.members[r.IntN(3)]
			for range 40 {
				last = nonsense(r, victim)
				victim.Receive(c.now, last)
				victim.pump()
				if r.IntN(4) == 0 {
					c.now += testHeartbeat
					victim.Tick(c.now)
					victim.pump()
				}
				c.inFlight = nil
			}
		})
	}
}

// nonsense draws a well-formed message near what the member would expect.
func nonsense(r *rand.Rand, v *member) raft.Message {
	peers := []raft.PeerID{"a", "b", "c", "z"}
	yes := func() bool { return r.IntN(2) == 0 }
	term := v.term() + raft.Term(r.IntN(3))
	if yes() {
		term = v.term()
	}
	id := func() raft.LogID {
		last := v.tail.Last()
		switch r.IntN(5) {
		case 0:
			return last
		case 1:
			return raft.LogID{}
		case 2:
			return raft.LogID{Term: term, Index: 1 << 61}
		}
		back := raft.Index(r.IntN(4))
		return raft.LogID{
			Term: raft.Term(r.Uint64N(uint64(term) + 1)), Index: last.Index + 3 - min(back, last.Index),
		}
	}
	entries := func(prev raft.LogID) (list []raft.Entry) {
		for range r.IntN(4) {
			kind := raft.EntryKind(1 + r.IntN(4))
			data := []byte("nonsense")
			if kind == raft.EntryConfiguration && yes() {
				data = raft.EncodeConfiguration(raft.Configuration{Voters: peersOf("z")})
			}
			prev.Index++
			prev.Term = min(term, prev.Term+raft.Term(r.IntN(2)))
			e, _ := raft.MakeEntry(nil, prev.Term, prev.Index, kind, data)
			list = append(list, e)
		}
		return list
	}
	if v.role != Leader && r.IntN(5) == 0 {
		v.propose("q") // so that there is something to answer
		v.Read(v.c.now, r.Uint64())
	}
	prev, round := id(), uint64(0)
	if v.leading != nil {
		round = v.leading.round
	}
	bodies := []raft.Body{
		&message.RequestVote{Pre: yes(), Transfer: yes(), Last: id(), Addr: "z:1"},
		&message.RequestVoteReply{Pre: yes(), Granted: yes(), Removed: yes(), Asked: term},
		&message.AppendEntries{Prev: prev, Commit: id().Index, Entries: entries(prev)},
		&message.AppendEntriesReply{Reject: yes(), Match: id().Index, Prev: id().Index, Hint: id()},
		&message.Heartbeat{Round: r.Uint64N(100), Commit: id().Index, Addr: "z:1"},
		&message.HeartbeatReply{Round: r.Uint64N(round + 3), Received: id().Index, Match: id().Index},
		&message.ReadIndex{ID: r.Uint64N(9)},
		&message.ReadIndexReply{ID: v.lastQuestion, Index: id().Index, Refused: yes()},
		&message.Propose{Sender: r.Uint64N(3), Seq: r.Uint64N(3), Commands: []message.Command{
			{Data: []byte("nonsense"), ExpectTerm: raft.Term(r.IntN(3)), Kind: raft.EntryKind(r.IntN(6))},
		}},
		&message.ProposeReply{Sender: v.o.Sender, Seq: v.lastForward, At: []raft.LogID{id()},
			Refused: []message.Refusal{message.Refusal(r.IntN(7))}},
		&message.InstallSnapshot{Meta: raft.SnapshotMeta{
			Last: id(), Configuration: raft.Configuration{Voters: peersOf("a", "b", "z")},
		}},
		&message.InstallSnapshotReply{Last: id(), Done: yes(), Failed: yes(), Match: id().Index},
		&message.TimeoutNow{},
		&message.AskMembers{Newest: id().Index},
		&message.Members{Configuration: raft.Configuration{Index: id().Index, Voters: peersOf("a", "z")}},
	}
	from := peers[r.IntN(4)]
	for from == v.id {
		from = peers[r.IntN(4)]
	}
	return raft.Message{Cluster: "test", Group: "g", From: from, To: v.id, Term: term,
		Body: bodies[r.IntN(len(bodies))]}
}
