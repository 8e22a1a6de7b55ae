package readindex

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/forward"
	"github.com/jraft-go/jraft/internal/message"
)

type answers []Answer

func (all *answers) serve(a Answer) {
	a.IDs = slices.Clone(a.IDs)
	*all = append(*all, a)
}

// ask adds a quorum read at the given second, and sends a request for it. Both get that number as their ID.
func ask(t *testing.T, r *Requester, second uint64) {
	r.Add(second, false)
	now := time.Duration(second) * time.Second
	require.Equal(t, &message.ReadIndex{ID: second}, r.Next(now, now+time.Second, second))
}

func TestReplySettlesEarlierReadsAndNoLaterOnes(t *testing.T) {
	var r Requester
	var got answers
	ask(t, &r, 1)
	ask(t, &r, 2)
	ask(t, &r, 3)

	r.Receive(&message.ReadIndexReply{ID: 2, Index: 7}, got.serve)

	require.Equal(t, answers{{IDs: []uint64{1, 2}, Index: 7, AskedAt: 2 * time.Second}}, got)
	require.Equal(t, []uint64{3}, r.IDs())
	require.False(t, r.Awaits(1))
	require.True(t, r.Awaits(3))
}

func TestLeaseNeverAnswersAQuorumRead(t *testing.T) {
	var r Requester
	var got answers
	ask(t, &r, 1)
	r.Add(2, true)
	require.Equal(t, &message.ReadIndex{ID: 2, Lease: true}, r.Next(time.Second, time.Minute, 2))

	r.Receive(&message.ReadIndexReply{ID: 2, Index: 7}, got.serve)

	require.Equal(t, answers{{IDs: []uint64{2}, Index: 7, AskedAt: time.Second, Lease: true}}, got)
	require.Equal(t, []uint64{1}, r.IDs())
}

func TestUncommittedIndexWaitsForItsCommit(t *testing.T) {
	var r Requester
	var got answers
	ask(t, &r, 1)
	r.Receive(&message.ReadIndexReply{ID: 1, Index: 7, Uncommitted: true}, got.serve)
	r.Receive(&message.ReadIndexReply{ID: 1, Index: 9, Uncommitted: true}, got.serve)

	r.Committed(6, got.serve)
	require.Empty(t, got)
	r.Committed(7, got.serve)
	require.Equal(t, answers{{IDs: []uint64{1}, Index: 7, AskedAt: time.Second}}, got)
	require.Zero(t, r.Len())
}

func TestOnlyTheNewestRequestIsRepeated(t *testing.T) {
	var r Requester
	ask(t, &r, 1)
	ask(t, &r, 2)
	require.Equal(t, 3*time.Second, r.Deadline())

	require.Empty(t, r.Repeat(3*time.Second-1, time.Minute))
	require.Equal(t, []*message.ReadIndex{{ID: 2}}, r.Repeat(3*time.Second, time.Minute))
	require.Equal(t, time.Minute, r.Deadline())
}

func TestRequestsInFlightAreBounded(t *testing.T) {
	var r Requester
	sent, now := 0, time.Second
	for id := range uint64(2 * forward.MaxInFlight) {
		r.Add(id, false)
		now += now / 10 // the pause between requests grows while the leader does not answer
		if r.Next(now, notDue, id) != nil {
			sent++
		}
	}
	require.Equal(t, forward.MaxInFlight, sent)
	require.Equal(t, 2*forward.MaxInFlight, r.Len())
}
