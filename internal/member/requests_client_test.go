package member

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// script says, for each attempt of a client, who leads and what comes back.
type script []struct {
	leader raft.PeerID
	reply  AdminReply
	err    error // instead of a reply
}

// sender is a client on the member "self", that knows the configuration 5.
type sender struct {
	t      *testing.T
	client *AdminClient
	now    time.Duration
	sent   []AdminRequest
	// removed: self was removed from the group.
	removed bool
}

func newSender(t *testing.T, r AdminRequest) *sender {
	r.ID = 100
	return &sender{t: t, client: NewAdminClient("self", time.Second, r, 0)}
}

// play runs the client through the script. Then there is no leader, and the caller stops waiting.
func (s *sender) play(steps script) AdminReply {
	s.t.Helper()
	for _, x := range steps {
		step, a := s.next(x.leader)
		if step == AdminWait { // before the same leader is asked again
			at, ok := s.client.Deadline()
			require.True(s.t, ok)
			s.now = at
			step, a = s.next(x.leader)
		}
		require.Equal(s.t, AdminSend, step)
		require.Equal(s.t, x.leader, a.To.ID)
		s.sent = append(s.sent, a.Request)
		s.answer(a, x.reply, x.err)
	}
	step, _ := s.next("")
	if step == AdminWait {
		s.client.Cancel(context.Canceled)
		step, _ = s.next("")
	}
	require.Equal(s.t, AdminDone, step)
	return s.client.Reply()
}

func (s *sender) next(leader raft.PeerID) (AdminStep, AdminAttempt) {
	return s.client.Next(s.now, raft.Peer{ID: leader}, 5, s.removed)
}

func (s *sender) answer(a AdminAttempt, r AdminReply, err error) {
	var b []byte
	if err == nil {
		var bad error
		b, bad = EncodeAdminReply(&r)
		require.NoError(s.t, bad)
	}
	s.client.Replied(s.now, a.Number, b, err)
}

var (
	errUnreachable = fmt.Errorf("x: %w", transport.ErrUnreachable)
	changed        = AdminReply{Configuration: raft.Configuration{
		Index: 9, Voters: []raft.Peer{{ID: "a", Addr: "a:1"}},
	}}
	stale = AdminReply{Configuration: changed.Configuration, Err: raft.ErrConfigurationStale}
)

func known(r AdminReply) AdminReply { r.Known = true; return r }

func TestClientRetriesUntilDecided(t *testing.T) {
	change := AdminRequest{Op: OpChangePeers}
	bound := AdminRequest{Op: OpChangePeers, IfIndex: 7}
	transfer := AdminRequest{Op: OpTransfer, To: "c"}
	fails := func(err error) AdminReply { return AdminReply{Err: err} }
	pending, refused := AdminReply{Pending: true}, fails(raft.ErrCatchUp)
	deposed := AdminReply{Err: raft.ErrLeadershipLost, Unknown: true}
	for name, c := range map[string]struct {
		r       AdminRequest
		steps   script
		is      error // nil: done
		unknown bool
	}{
		"at once":       {r: change, steps: script{{"a", changed, nil}}},
		"after a while": {r: change, steps: script{{"a", pending, nil}, {"a", known(changed), nil}}},
		"reply lost":    {r: change, steps: script{{"a", changed, errUnreachable}, {"a", changed, nil}}},
		"refused":       {r: change, steps: script{{"a", refused, nil}}, is: raft.ErrCatchUp},
		"other leader": {
			r: change, steps: script{{"a", fails(raft.ErrNotLeader), nil}, {"b", changed, nil}},
		},
		"leader stopped": {
			r: change, steps: script{{"a", fails(raft.ErrStopped), nil}, {"b", changed, nil}},
		},
		"during a transfer": {
			r: change, steps: script{{"a", fails(raft.ErrTransferring), nil}, {"b", changed, nil}},
		},
		"transfer to another": {
			r: transfer, steps: script{{"a", fails(raft.ErrTransferring), nil}}, is: raft.ErrTransferring,
		},
		"too large": {r: change, steps: script{{"a", changed, raft.ErrTooLarge}}, is: raft.ErrTooLarge},
		"caller stops waiting": {
			r: change, steps: script{{"a", fails(raft.ErrNotLeader), nil}}, is: context.Canceled,
		},

		// Whether the request may have been carried out.
		"the leader that has it refuses": {
			r: change, steps: script{{"a", pending, nil}, {"a", known(refused), nil}}, is: raft.ErrCatchUp,
		},
		"the lost one arrived, and is refused": {
			r: change, steps: script{{"a", changed, errUnreachable}, {"a", known(refused), nil}},
			is: raft.ErrCatchUp,
		},
		"no member there": {
			r: change, steps: script{{"a", changed, transport.ErrNoMember}, {"b", refused, nil}},
			is: raft.ErrCatchUp,
		},
		"the lost one may still arrive": {
			r: change, steps: script{{"a", changed, errUnreachable}, {"a", refused, nil}},
			is: raft.ErrCatchUp, unknown: true,
		},
		"one of two lost ones may still arrive": {
			r: change, steps: script{{"a", changed, errUnreachable}, {"a", changed, errUnreachable},
				{"a", known(refused), nil}}, is: raft.ErrCatchUp, unknown: true,
		},
		"a lost one may arrive although another is known": {
			r: change, steps: script{{"a", pending, nil}, {"a", changed, errUnreachable},
				{"a", known(refused), nil}}, is: raft.ErrCatchUp, unknown: true,
		},
		"the leader that had it was restarted": {
			r: change, steps: script{{"a", pending, nil}, {"a", refused, nil}},
			is: raft.ErrCatchUp, unknown: true,
		},
		"the leader that had it is gone": {
			r: change, steps: script{{"a", pending, nil}, {"b", refused, nil}},
			is: raft.ErrCatchUp, unknown: true,
		},
		"the leader was deposed in the middle": {
			r: change, steps: script{{"a", deposed, nil}, {"b", stale, nil}},
			is: raft.ErrConfigurationStale, unknown: true,
		},
		"caller stops waiting for a lost reply": {
			r: change, steps: script{{"a", changed, errUnreachable}}, is: context.Canceled, unknown: true,
		},
		"stale, as the caller says": {
			r: bound, steps: script{{"a", stale, nil}}, is: raft.ErrConfigurationStale,
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := newSender(t, c.r).play(c.steps)
			require.True(t, (c.is == nil && got.Err == nil) || (c.is != nil && errors.Is(got.Err, c.is)),
				"%v", got.Err)
			require.Equal(t, c.unknown, got.Unknown)
		})
	}
}

// A request may arrive late, at a member that leads again by then, after other changes. So even the
// first one names the configuration to change.
func TestClientBindsEachChangeToAConfiguration(t *testing.T) {
	indexes := func(s *sender) (list []raft.Index) {
		for _, r := range s.sent {
			list = append(list, r.IfIndex)
		}
		return list
	}
	s := newSender(t, AdminRequest{Op: OpChangePeers})
	s.play(script{{"a", changed, errUnreachable}, {"b", changed, nil}})
	require.Equal(t, []raft.Index{5, 5}, indexes(s))
	require.Equal(t, s.sent[0].ID, s.sent[1].ID, "the same request")

	s = newSender(t, AdminRequest{Op: OpChangePeers})
	require.NoError(t, s.play(script{{"a", stale, nil}, {"a", changed, nil}}).Err)
	require.Equal(t, []raft.Index{5, 9}, indexes(s), "this member lags behind")
	require.NotEqual(t, s.sent[0].ID, s.sent[1].ID, "the first one was decided")

	s = newSender(t, AdminRequest{Op: OpChangePeers})
	got := s.play(script{{"a", changed, errUnreachable}, {"b", stale, nil}})
	require.ErrorIs(t, got.Err, raft.ErrConfigurationStale, "it may be newer because of the first one")
	require.True(t, got.Unknown)

	s = newSender(t, AdminRequest{Op: OpChangePeers, IfIndex: 7})
	s.play(script{{"a", changed, errUnreachable}, {"b", changed, nil}})
	require.Equal(t, []raft.Index{7, 7}, indexes(s), "as the caller says")
}

// A transfer whose reply is lost succeeded if its target leads.
func TestClientSeesThatLeadershipHasMoved(t *testing.T) {
	for _, to := range []raft.PeerID{"", "b"} {
		s := newSender(t, AdminRequest{Op: OpTransfer, To: to})
		step, _ := s.next("a")
		require.Equal(t, AdminSend, step)
		step, _ = s.next("b")
		require.Equal(t, AdminDone, step, "without waiting for the reply")
		require.Equal(t, AdminReply{To: "b"}, s.client.Reply())
	}
}

func TestClientWaitsForAReply(t *testing.T) {
	s := newSender(t, AdminRequest{Op: OpTransfer, To: "x"})
	step, _ := s.next("")
	require.Equal(t, AdminWait, step)
	_, ok := s.client.Deadline()
	require.False(t, ok, "it waits for a leader")
	_, first := s.next("a")
	s.now, _ = s.client.Deadline()
	require.Equal(t, 3*time.Second, s.now)
	step, _ = s.next("a")
	require.Equal(t, AdminWait, step, "a pause before the next attempt")
	s.now, _ = s.client.Deadline()
	step, second := s.next("a")
	require.Equal(t, AdminSend, step)
	s.answer(first, AdminReply{Err: raft.ErrNotElectable}, nil)
	step, _ = s.next("a")
	require.Equal(t, AdminWait, step, "the first reply comes too late")
	s.answer(second, AdminReply{To: "x"}, nil)
	step, _ = s.next("a")
	require.Equal(t, AdminDone, step)
}

func TestCanceledClientBlamesOnlyALeaderThatIsSilent(t *testing.T) {
	cancel := func(s *sender, leader raft.PeerID) AdminReply {
		s.client.Cancel(context.Canceled)
		step, _ := s.next(leader)
		require.Equal(t, AdminDone, step)
		require.ErrorIs(t, s.client.Reply().Err, context.Canceled)
		return s.client.Reply()
	}
	require.Equal(t, AdminReply{Err: context.Canceled}, cancel(newSender(t, AdminRequest{Op: OpChangePeers}), "a"))
	require.ErrorIs(t, cancel(newSender(t, AdminRequest{Op: OpChangePeers}), "").Err, raft.ErrNoLeader)

	s := newSender(t, AdminRequest{Op: OpChangePeers})
	s.next("a")
	got := cancel(s, "a")
	require.EqualError(t, got.Err, "the leader a has not answered yet: context canceled")
	require.True(t, got.Unknown)

	s = newSender(t, AdminRequest{Op: OpChangePeers})
	s.next("a")
	require.ErrorIs(t, cancel(s, "").Err, raft.ErrNoLeader, "the leader is gone")

	s = newSender(t, AdminRequest{Op: OpChangePeers})
	_, a := s.next("a")
	s.answer(a, AdminReply{}, errUnreachable)
	s.now, _ = s.client.Deadline()
	step, _ := s.next("a")
	require.Equal(t, AdminSend, step)
	require.ErrorIs(t, cancel(s, "a").Err, raft.ErrNoLeader, "an earlier attempt got no reply")
}

func TestRequestSaysHowLongItsClientWaits(t *testing.T) {
	c := NewAdminClient("self", time.Second, AdminRequest{Op: OpTransfer}, time.Minute)
	_, a := c.Next(50*time.Second, raft.Peer{ID: "a"}, 0, false)
	require.Equal(t, 10*time.Second, a.Request.Patience)
	c = NewAdminClient("self", time.Second, AdminRequest{Op: OpTransfer, To: "a b"}, time.Minute)
	step, _ := c.Next(0, raft.Peer{ID: "a"}, 0, false)
	require.Equal(t, AdminDone, step)
	require.ErrorIs(t, c.Reply().Err, raft.ErrNotElectable, "no such request can be sent")
	require.False(t, c.Reply().Unknown)
}

// This member's own server always replies. The client waits for that even if its caller does not.
func TestClientOnTheLeader(t *testing.T) {
	s := newSender(t, AdminRequest{Op: OpChangePeers})
	step, a := s.next("self")
	require.Equal(t, AdminServe, step)
	_, ok := s.client.Deadline()
	require.False(t, ok)
	s.now = time.Hour
	step, _ = s.next("b")
	require.Equal(t, AdminWait, step)
	s.client.Cancel(context.Canceled)
	step, withdrawn := s.next("b")
	require.Equal(t, AdminWithdraw, step)
	require.Equal(t, a.Request.ID, withdrawn.Request.ID)
	step, _ = s.next("b")
	require.Equal(t, AdminWait, step)
	s.client.Decided(s.now, a.Number, AdminReply{Err: context.Canceled})
	step, _ = s.next("b")
	require.Equal(t, AdminDone, step)
	require.Equal(t, AdminReply{Err: context.Canceled}, s.client.Reply())
}

// A member that was removed gets no leader, and the group takes no new requests from it.
func TestRemovedMemberGivesUp(t *testing.T) {
	t.Parallel()
	s := newSender(t, AdminRequest{Op: OpTransfer})
	s.removed = true
	require.Equal(t, AdminReply{Err: raft.ErrRemoved}, s.play(script{}))

	s = newSender(t, AdminRequest{Op: OpChangePeers})
	step, _ := s.next("")
	require.Equal(t, AdminWait, step, "a member that joins waits for a leader")
	_, a := s.next("a")
	s.removed = true // by this very request, whose reply is lost
	s.answer(a, AdminReply{}, transport.ErrUnreachable)
	s.now = 10 * time.Second
	step, a = s.next("a")
	require.Equal(t, AdminSend, step, "the leader still knows the request")
	s.answer(a, AdminReply{}, transport.ErrUnreachable)
	step, _ = s.next("")
	require.Equal(t, AdminDone, step)
	require.ErrorIs(t, s.client.Reply().Err, raft.ErrRemoved)
	require.True(t, s.client.Reply().Unknown)
}

func TestAPanicOfALeaderOfRelease16LosesItsText(t *testing.T) {
	failed := fmt.Errorf("%w: panic in the state machine at index 7: secret", raft.ErrFailed)
	r := newSender(t, AdminRequest{Op: OpTransfer}).play(script{{leader: "a", reply: AdminReply{Err: failed}}})
	require.ErrorContains(t, r.Err, "has panicked")
	require.NotContains(t, r.Err.Error(), "secret")
}
