package bridge_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/contrib/sofajraft/internal/bridge"
	"github.com/jraft-go/jraft/contrib/sofajraft/internal/wire"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// side is the bridge of the member go_1 in a group with java_1 and java_2.
type side struct {
	t *testing.T
	*bridge.Bridge
	now time.Duration
	id  uint64
}

func newSide(t *testing.T) *side {
	b, err := bridge.New(bridge.Options{
		Member: transport.Member{Group: "g", ID: "go_1"}, Addr: "go:1", ElectionTimeout: time.Second,
	})
	require.NoError(t, err)
	return &side{t: t, Bridge: b}
}

// hears has the leader java_1, or another one, send entries after prev, a probe or a heartbeat.
func (s *side) hears(
	from string, term, prev int64, data []byte, entries ...wire.EntryMeta,
) bridge.Output {
	s.id++
	r := &wire.AppendEntriesRequest{Group: "g", Server: from, Peer: "go:1", Term: term,
		PrevLogTerm: min(prev, 1), PrevLogIndex: prev, Committed: prev, Data: data, Entries: entries}
	s.Serve(s.now, s.id, r)
	return s.Take()
}

// says sends a message of the member.
func (s *side) says(to raft.PeerID, term raft.Term, body raft.Body) bridge.Output {
	s.Send(s.now, string(to[:len(to)-2])+":1", &raft.Message{Group: "g", From: "go_1", To: to,
		Term: term, Body: body})
	return s.Take()
}

func command() wire.EntryMeta { return wire.EntryMeta{Term: 1, Type: 2} }

func bodies(out bridge.Output) (list []raft.Body) {
	for _, m := range out.Messages {
		list = append(list, m.Body)
	}
	return list
}

func TestSecondLeaderOfATermIsNotSeen(t *testing.T) {
	s := newSide(t)
	require.NotEmpty(t, s.hears("java1:1", 3, 0, nil).Messages)
	out := s.hears("java2:1", 3, 0, nil)
	require.Empty(t, out.Messages, "the member would fail")
	require.Equal(t, &wire.AppendEntriesResponse{Term: 4}, out.Answers[0].Response,
		"that ends the term")
	require.Len(t, out.Problems, 1)

	s.says("java_1", 5, &message.Heartbeat{Round: 1}) // this member leads
	require.Equal(t, &wire.AppendEntriesResponse{Term: 6},
		s.hears("java2:1", 5, 0, nil).Answers[0].Response)
}

func TestReorderedRequests(t *testing.T) {
	s := newSide(t)
	s.hears("java1:1", 1, 0, []byte{}) // a probe
	out := s.hears("java1:1", 1, 1, nil, command())
	require.Empty(t, out.Messages, "it waits for the request before it")
	out = s.hears("java1:1", 1, 0, nil, command())
	require.Len(t, out.Messages, 2)
	require.EqualValues(t, 0, bodies(out)[0].(*message.AppendEntries).Prev.Index)
	require.EqualValues(t, 1, bodies(out)[1].(*message.AppendEntries).Prev.Index)

	require.Empty(t, s.hears("java1:1", 1, 9, nil, command()).Messages)
	s.now, _ = s.Deadline()
	require.LessOrEqual(t, s.now, 100*time.Millisecond)
	s.Tick(s.now)
	require.Len(t, s.Take().Messages, 1, "but not for long: it may have been lost")
}

func TestOneReplyAnswersAllRequestsBeforeIt(t *testing.T) {
	s := newSide(t)
	for i := range int64(3) {
		s.hears("java1:1", 1, i, nil, command())
	}
	out := s.says("java_1", 1, &message.AppendEntriesReply{Match: 2})
	require.Empty(t, out.Answers, "java is another host")
	out = s.says("java1_1", 1, &message.AppendEntriesReply{Match: 2})
	require.Len(t, out.Answers, 2)
	out = s.says("java1_1", 7, &message.RequestVote{})
	require.Equal(t, &wire.AppendEntriesResponse{Term: 7}, out.Answers[0].Response,
		"a later term ends the rest")
}

func TestRejectionNamesWhereTheLogsMayAgree(t *testing.T) {
	s := newSide(t)
	probe := bodies(s.hears("java1:1", 1, 9, []byte{}))[1].(*message.AppendEntries).Probe
	out := s.says("java1_1", 1, &message.AppendEntriesReply{
		Reject: true, Prev: 9, Hint: raft.LogID{Term: 1, Index: 4}, Probe: probe,
	})
	has := int64(4)
	require.Equal(t, &wire.AppendEntriesResponse{Term: 1, LastLogIndex: &has}, out.Answers[0].Response)
}

func TestHeartbeatNamesWhatWasAcknowledged(t *testing.T) {
	s := newSide(t)
	beat := func() (uint64, *wire.AppendEntriesRequest) {
		c := s.says("java_1", 2, &message.Heartbeat{Round: 7, Commit: 1}).Calls[0]
		return c.ID, c.Request.(*wire.AppendEntriesRequest)
	}
	id, r := beat()
	require.Zero(t, r.PrevLogIndex)
	require.Nil(t, r.Data, "that makes it a heartbeat")
	s.Returned(s.now, id, &wire.AppendEntriesResponse{Term: 2, Success: true})
	require.EqualValues(t, 7, bodies(s.Take())[0].(*message.HeartbeatReply).Round)

	entry := raft.Entry{Term: 2, Index: 1, Kind: raft.EntryCommand}
	c := s.says("java_1", 2, &message.AppendEntries{Entries: []raft.Entry{entry}}).Calls[0]
	require.True(t, c.Ordered)
	s.Returned(s.now, c.ID, &wire.AppendEntriesResponse{Term: 2, Success: true})
	require.EqualValues(t, 1, bodies(s.Take())[0].(*message.AppendEntriesReply).Match)
	_, r = beat()
	require.EqualValues(t, 1, r.PrevLogIndex, "else java would not commit it")
	require.Empty(t, s.says("java_1", 2, &message.Heartbeat{Blocked: true}).Calls)
}

// A follower of sofa-jraft that gets such an entry takes no others until the connection is closed.
func TestUntranslatableEntryIsNotSent(t *testing.T) {
	s := newSide(t)
	out := s.says("java_1", 2, &message.AppendEntries{Entries: []raft.Entry{
		{Term: 2, Index: 1, Kind: raft.EntrySession},
	}})
	require.Empty(t, out.Calls)
	require.ErrorIs(t, out.Problems[0], wire.ErrUntranslatable)
}

// Voters in Java refuse a pre-vote while they hear the leader, even if that wants a successor.
func TestTransferNeedsOnlyVotersThatAnswer(t *testing.T) {
	s := newSide(t)
	for _, transfer := range []bool{false, true} {
		c := s.says("java_1", 3, &message.RequestVote{Pre: true, Transfer: transfer}).Calls[0]
		s.Returned(s.now, c.ID, &wire.RequestVoteResponse{Term: 2})
		require.Equal(t, transfer, bodies(s.Take())[0].(*message.RequestVoteReply).Granted)
	}
	c := s.says("java_1", 3, &message.RequestVote{Transfer: true}).Calls[0]
	s.Returned(s.now, c.ID, &wire.RequestVoteResponse{Term: 3})
	require.False(t, bodies(s.Take())[0].(*message.RequestVoteReply).Granted, "a vote is a vote")
}

func TestSilenceIsARefusedVote(t *testing.T) {
	s := newSide(t)
	s.Serve(s.now, 1, &wire.RequestVoteRequest{Group: "g", Server: "java1:1", Peer: "go:1", Term: 4})
	vote := bodies(s.Take())[0].(*message.RequestVote)
	require.True(t, vote.Transfer, "votes in such a group don't depend on a leader")
	s.now, _ = s.Deadline()
	s.Tick(s.now)
	require.Equal(t, &wire.RequestVoteResponse{}, s.Take().Answers[0].Response)
	require.Less(t, s.now, time.Second/2)
}

func TestSnapshotIsAnnouncedOnlyWithLeaderHeartbeats(t *testing.T) {
	s := newSide(t)
	s.Serve(s.now, 1, &wire.InstallSnapshotRequest{
		Group: "g", Server: "java1:1", Peer: "go:1", Term: 2,
		Meta: wire.SnapshotMeta{LastIndex: 9, LastTerm: 1, Peers: []string{"java1:1"}},
		URI:  "remote://x",
	})
	f := s.Take().Fetches[0]
	require.EqualValues(t, 9, f.Meta.Last.Index)
	s.Fetched(s.now, f.ID, f.Meta, nil)
	require.Empty(t, s.Take().Messages)
	_, due := s.Deadline()
	require.False(t, due, "the member must not hear a leader that is gone")
	s.id = 1
	require.IsType(t, &message.InstallSnapshot{}, bodies(s.hears("java1:1", 2, 0, nil))[2])
	out := s.says("java1_1", 2, &message.InstallSnapshotReply{Last: f.Meta.Last, Done: true})
	require.Equal(t, &wire.Response{Term: 2, Success: true}, out.Answers[0].Response)
}

// The core follows no leader to a term that would leave few others. Nor may the leader of a healthy
// group be told of it.
func TestOneCallCannotExhaustTheTermRange(t *testing.T) {
	s := newSide(t)
	s.hears("java1:1", 3, 0, nil)
	s.hears("stranger:1", 1<<62-1, 0, nil)
	require.NotEmpty(t, s.hears("java1:1", 3, 0, nil).Messages, "its leader still leads")
}

// The leader abandons the addition of a member that makes no progress for ten election timeouts.
func TestLongInstallIsProgressWhileTheFollowerAnswers(t *testing.T) {
	s := newSide(t)
	install := &message.InstallSnapshot{Meta: raft.SnapshotMeta{Last: raft.LogID{Term: 1, Index: 9}}}
	isWorkingAt := func(now time.Duration, heartbeatReply wire.Message) bool {
		s.now = now
		s.Returned(s.now, s.says("java_1", 2, &message.Heartbeat{Round: 1}).Calls[0].ID, heartbeatReply)
		s.Take()
		return bodies(s.says("java_1", 2, install))[0].(*message.InstallSnapshotReply).Working
	}
	alive := &wire.AppendEntriesResponse{Term: 2, Success: true}
	s.now = time.Minute
	require.Len(t, s.says("java_1", 2, install).Calls, 1)
	require.False(t, isWorkingAt(time.Minute+3*time.Second, alive), "an attempt that fails soon is no progress")
	require.True(t, isWorkingAt(time.Minute+9*time.Second, alive))
	require.True(t, isWorkingAt(5*time.Minute, alive))
	require.False(t, isWorkingAt(5*time.Minute+2*time.Second, nil), "the follower is down")
}
