package member

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// recorder keeps the replies that it gets.
type recorder struct{ replies []AdminReply }

func (q *recorder) AdminReplied(r AdminReply) { q.replies = append(q.replies, r) }

// receive passes a request to the server, and returns its caller.
func receive(s *AdminServer, now time.Duration, r AdminRequest) *recorder {
	q := &recorder{}
	s.Receive(now, r, q)
	return q
}

// tasks returns the tasks for the core.
func tasks(s *AdminServer, now time.Duration) (all []AdminTask) {
	for t, ok := s.Next(now); ok; t, ok = s.Next(now) {
		all = append(all, t)
	}
	return all
}

var fromB = AdminRequest{From: "b", Allowed: true, ID: 7, Op: OpChangePeers}

// transferB is a request for a transfer, from the same member.
func transferB(id uint64) AdminRequest {
	return AdminRequest{From: "b", Allowed: true, ID: id, Op: OpTransfer}
}

func TestServerDecidesARequestOnce(t *testing.T) {
	s := NewAdminServer(time.Second)
	first := receive(s, 0, fromB)
	second := receive(s, 0, fromB)
	require.Len(t, tasks(s, 0), 1)
	require.Empty(t, first.replies)
	done := raft.Configuration{Index: 9}
	s.Changed(&core.Changed{ID: 1, Configuration: done})
	s.Changed(&core.Changed{ID: 1, Err: raft.ErrBusy})
	require.Equal(t, []AdminReply{{Configuration: done}}, first.replies)
	require.Equal(t, []AdminReply{{Configuration: done, Known: true}}, second.replies)
	require.Equal(t, second.replies, receive(s, time.Hour, fromB).replies, "the same reply again")
	require.Empty(t, tasks(s, time.Hour))

	other := fromB
	other.From = "c"
	require.Empty(t, receive(s, time.Hour, other).replies,
		"the same id from another member is another request")
}

func TestServerRemembersTheLastDecisions(t *testing.T) {
	s := NewAdminServer(time.Second)
	for id := range uint64(maxAdminDecided + 1) {
		receive(s, 0, transferB(id))
		s.Transferred(&core.Transferred{ID: id + 1, To: "c"})
	}
	tasks(s, 0)
	require.Len(t, receive(s, 0, transferB(1)).replies, 1)
	require.Empty(t, receive(s, 0, transferB(0)).replies)
	require.Len(t, tasks(s, 0), 1, "the oldest is forgotten")
}

func TestServerIsBounded(t *testing.T) {
	s := NewAdminServer(time.Second)
	for id := range uint64(maxAdminOpen) {
		who := receive(s, 0, transferB(id))
		if id < maxAdminWaiting {
			require.Empty(t, who.replies)
		} else {
			require.Equal(t, []AdminReply{{Pending: true}}, who.replies, "it has to poll")
		}
	}
	for _, from := range []raft.PeerID{"", "b"} {
		who := receive(s, 0, AdminRequest{From: from, Allowed: true, ID: 100, Op: OpTransfer})
		require.ErrorIs(t, who.replies[0].Err, raft.ErrBusy)
	}
	tasks(s, time.Second)
	require.Empty(t, receive(s, time.Second, transferB(1)).replies,
		"there are places again")
}

func TestServerWithdrawsRequestsThatAreNoLongerPolled(t *testing.T) {
	s := NewAdminServer(time.Second)
	who := receive(s, 0, fromB)
	tasks(s, 0)
	at, _ := s.Deadline()
	require.Equal(t, time.Second, at)
	require.Empty(t, tasks(s, at))
	require.Equal(t, []AdminReply{{Pending: true}}, who.replies)
	receive(s, 2*time.Second, fromB)
	require.Empty(t, tasks(s, 6*time.Second), "not before five seconds after the last poll")
	all := tasks(s, 7*time.Second)
	require.Len(t, all, 1)
	require.ErrorIs(t, all[0].Withdrawn, errNeglected)
	require.True(t, receive(s, 7*time.Second, fromB).replies[0].Pending,
		"the core has not decided yet")
	s.Changed(&core.Changed{ID: 1, Err: errNeglected})
	_, ok := s.Deadline()
	require.False(t, ok)
	receive(s, 8*time.Second, fromB)
	require.Nil(t, tasks(s, 8*time.Second)[0].Withdrawn, "it is a new request")

	impatient := transferB(8)
	impatient.Patience = time.Millisecond
	who = receive(s, 10*time.Second, impatient)
	tasks(s, 10*time.Second+time.Millisecond)
	require.True(t, who.replies[0].Unknown, "a transfer can't be undone")
	s.Transferred(&core.Transferred{ID: 3, To: "c"})
}

func TestServerHandlesLocalRequests(t *testing.T) {
	s := NewAdminServer(time.Second)
	change, transfer := AdminRequest{ID: 1, Op: OpChangePeers}, AdminRequest{ID: 2, Op: OpTransfer}
	a, b := receive(s, 0, change), receive(s, 0, transfer)
	_, ok := s.Deadline()
	require.False(t, ok, "users wait as long as they like")
	require.Len(t, tasks(s, time.Hour), 2)
	s.Withdraw(1, context.Canceled)
	s.Withdraw(1, context.DeadlineExceeded)
	s.Withdraw(2, context.Canceled)
	require.Equal(t, []AdminReply{{Err: context.Canceled, Unknown: true}}, b.replies)
	require.Empty(t, a.replies, "the core knows whether anything was done")
	require.Equal(t, context.Canceled, tasks(s, time.Hour)[0].Withdrawn)
	s.Changed(&core.Changed{ID: 1, Err: context.Canceled})
	require.Equal(t, []AdminReply{{Err: context.Canceled}}, a.replies)
	require.Empty(t, s.requests, "users get their replies, and do not ask again")

	a = receive(s, 0, change)
	s.End(raft.ErrStopped)
	require.Equal(t, []AdminReply{{Err: raft.ErrStopped, Unknown: true}}, a.replies)
}

// A member that removes itself polls for the outcome when it is no longer a member.
func TestServerChecksTheSenderOnce(t *testing.T) {
	s := NewAdminServer(time.Second)
	r := fromB
	r.Allowed = false
	require.Equal(t, []AdminReply{{Unauthorized: true}}, receive(s, 0, r).replies)
	require.Empty(t, tasks(s, 0))
	receive(s, 0, fromB)
	require.Len(t, tasks(s, 0), 1)
	s.Changed(&core.Changed{ID: 1, Err: raft.ErrCatchUp})
	require.Equal(t, []AdminReply{{Known: true, Err: raft.ErrCatchUp}}, receive(s, 0, r).replies)
	r.From = "c"
	require.Equal(t, []AdminReply{{Unauthorized: true}}, receive(s, 0, r).replies,
		"the same id from another member")
}
