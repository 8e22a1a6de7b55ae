package readindex

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/raft"
)

// round is the number of a heartbeat round that begins after one second.
const round = uint64(time.Second)

// confirm returns the reads that an answered round serves.
func confirm(q *Queue, answered uint64) (served []Read) {
	q.Confirm(answered, func(r Read) bool {
		served = append(served, r)
		return true
	})
	return served
}

func TestRoundConfirmsOnlyEarlierReads(t *testing.T) {
	var q Queue
	q.Add(Read{ID: 1})
	q.RoundSent(round, 5)
	q.Add(Read{ID: 2})
	q.RoundSent(round+1, 6)
	q.Add(Read{ID: 3})

	require.Empty(t, confirm(&q, round-1))
	require.Equal(t, []Read{{ID: 1, Round: round, Index: 5}}, confirm(&q, round))
	require.Equal(t, []Read{{ID: 2, Round: round + 1, Index: 6}}, confirm(&q, round+9))
	require.Equal(t, []uint64{3}, q.Local())
}

func TestReadThatCantBeServedStays(t *testing.T) {
	var q Queue
	q.Add(Read{ID: 1})
	q.Add(Read{ID: 2, From: "b"})
	q.RoundSent(round, 5)

	require.False(t, q.Confirm(round, func(Read) bool { return false }))

	require.Equal(t, 2, q.Len())
	require.True(t, q.Confirms("b", 2))
	require.Equal(t, []uint64{1}, q.Local())
}

func TestRequestReplacesOnlyAQueuedOneOfItsKind(t *testing.T) {
	var q Queue
	q.Add(Read{ID: 1, From: "b"})
	require.False(t, q.Replace(Read{ID: 2, From: "c"}))
	require.False(t, q.Replace(Read{ID: 2, From: "b", Lease: true}))
	require.True(t, q.Replace(Read{ID: 2, From: "b"}))

	q.RoundSent(round, 5)

	require.False(t, q.Replace(Read{ID: 3, From: "b"}), "the round began before this request")
	require.Equal(t, []Read{{ID: 2, From: "b", Round: round, Index: 5}}, confirm(&q, round))
}

func TestRoundsArePipelined(t *testing.T) {
	var q Queue
	require.Equal(t, notDue, q.NextRoundAt())
	q.Add(Read{ID: 1})
	require.Zero(t, q.NextRoundAt())

	q.RoundSent(round, 5)
	require.Equal(t, notDue, q.Deadline())
	q.Add(Read{ID: 2})
	require.Equal(t, time.Second+forward.MinPause, q.Deadline())
}

func TestUnneededVoterIsAskedOnlyIfTheOthersAreLate(t *testing.T) {
	var q Queue
	q.Unneeded(time.Second+quickRound-1, round, "b")
	q.Unneeded(time.Second+quickRound-1, round, "c")
	q.Unneeded(time.Second+quickRound, round, "d")
	q.Add(Read{ID: 1, From: "c"})

	require.True(t, q.Skip("b"))
	require.False(t, q.Skip("c"), "c needs the commit index for its own read")
	require.False(t, q.Skip("d"), "the round without d was slow")

	q.RoundSent(2*round, 5)
	require.Equal(t, 2*time.Second+skipFor, q.Deadline())
	require.Empty(t, q.TakeSkipped(q.Deadline()-1))
	require.Equal(t, []raft.PeerID{"b"}, q.TakeSkipped(q.Deadline()))
	require.Equal(t, notDue, q.Deadline())
}
