package requests

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/engine/env"
	"github.com/jraft-go/jraft/internal/engine/view"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// fakeReplica has an event loop that decides no request before it is withdrawn.
type fakeReplica struct {
	Replica
	caller member.AdminCaller
}

func (*fakeReplica) Wake()                             {}
func (*fakeReplica) QueueComparison([]raft.Peer) error { return nil }

func (*fakeReplica) QueueViewer(published chan struct{}) error {
	close(published)
	return nil
}

func (r *fakeReplica) QueueAdmin(in member.AdminInput) error {
	if in.Withdrawn == nil {
		r.caller = in.Caller
	} else {
		r.caller.AdminReplied(member.AdminReply{Err: in.Withdrawn})
	}
	return nil
}

// fakeTransport reaches only n3, which grants every request. A call to another member waits until it is canceled.
type fakeTransport struct{ transport.Transport }

func (fakeTransport) Call(ctx context.Context, _ string, r *transport.Request) ([]byte, error) {
	if r.To == "n3" {
		return member.EncodeAdminReply(&member.AdminReply{To: "n3"})
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

var n2, n3 = raft.Peer{ID: "n2", Addr: "n2:1"}, raft.Peer{ID: "n3", Addr: "n3:1"}

// newClient returns the client of n1, which knows no leader.
func newClient(s core.Status) *Client {
	e, latest, r, c := new(env.Env), new(view.Latest), new(fakeReplica), new(Client)
	e.Init("g", "n1", slog.New(slog.DiscardHandler), time.Now(), env.Tuned{Tuning: env.Tuning{ElectionTimeout: time.Second}}, r)
	latest.Init(e, view.Options{})
	latest.Store(&view.View{Status: &s, Leaderless: view.NewLeaderless(0)})
	c.Init(e, latest, r, Options{Transport: fakeTransport{}})
	return c
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestRequestFollowsTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(core.Status{})
		c.env.Leader.Set(n2)
		time.AfterFunc(time.Second, func() { c.env.Leader.Set(n3) })

		reply, err := c.Ask(within(t, time.Minute), "transfer leadership", member.AdminRequest{Op: member.OpTransfer})

		require.NoError(t, err)
		require.Equal(t, n3.ID, reply.To)
	})
}

// leaders answers requests in place of the other members.
type leaders struct {
	transport.Transport
	answer func(ctx context.Context, to raft.PeerID, r member.AdminRequest) member.AdminReply
}

func (l leaders) Call(ctx context.Context, _ string, r *transport.Request) ([]byte, error) {
	request, err := member.DecodeAdminRequest(r.Body)
	if err != nil {
		return nil, err
	}
	reply := l.answer(ctx, r.To, request)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return member.EncodeAdminReply(&reply)
}

var removal = member.AdminRequest{Op: member.OpChangePeers, Edits: []message.Edit{{Kind: message.EditRemove, Peers: []raft.Peer{{ID: "n4"}}}}}

func configurationAt(i raft.Index) raft.Configuration {
	return raft.Configuration{Index: i, Voters: []raft.Peer{n3}}
}

// decide answers as the leader n3, whose configuration has the index 9.
func decide(r member.AdminRequest) member.AdminReply {
	switch {
	case r.Op == member.OpTransfer:
		return member.AdminReply{To: "n4"}
	case r.IfIndex != 9:
		return member.AdminReply{Err: raft.ErrConfigurationStale, Configuration: configurationAt(9)}
	}
	return member.AdminReply{Configuration: configurationAt(11)}
}

// The member knows neither the last change nor the new leader yet. It learns of that leader before the former one answers.
func TestRequestWaitsForTheAnswerOfAFormerLeader(t *testing.T) {
	for _, request := range []member.AdminRequest{removal, {Op: member.OpTransfer}} {
		synctest.Test(t, func(t *testing.T) {
			c := newClient(core.Status{Configuration: configurationAt(7)})
			c.env.Leader.Set(n2)
			c.opts.Transport = leaders{answer: func(_ context.Context, to raft.PeerID, r member.AdminRequest) member.AdminReply {
				if to == n3.ID {
					return decide(r)
				}
				c.env.Leader.Set(n3)
				time.Sleep(20 * time.Millisecond)
				return member.AdminReply{Err: raft.ErrNotLeader}
			}}
			defer time.Sleep(time.Second)

			reply, err := c.Ask(within(t, time.Minute), "request", request)

			require.NoError(t, err)
			require.True(t, reply.To == "n4" || reply.Configuration.Index == 11, "n3 has carried the request out: %+v", reply)
		})
	}
}

// The leader removes itself, and is stopped at once.
func TestChangeBeginsFromTheResultOfTheLastOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(core.Status{Configuration: configurationAt(7)})
		c.env.Leader.Set(n2)
		c.opts.Transport = leaders{answer: func(context.Context, raft.PeerID, member.AdminRequest) member.AdminReply {
			return member.AdminReply{Configuration: configurationAt(9)}
		}}
		_, err := c.Ask(within(t, time.Minute), "change peers", removal)
		require.NoError(t, err)

		c.opts.Transport = leaders{answer: func(ctx context.Context, to raft.PeerID, r member.AdminRequest) member.AdminReply {
			if to == n2.ID {
				c.env.Leader.Set(n3)
				<-ctx.Done()
			}
			return decide(r)
		}}
		begun := time.Now()
		_, err = c.Ask(within(t, time.Minute), "change peers", removal)

		require.NoError(t, err)
		require.Equal(t, 100*time.Millisecond, time.Since(begun), "a silent former leader delays the request only briefly")
	})
}

// The former leader is silent, and the news of its successor comes just before, or just after, an attempt times out.
func TestRequestLeavesASilentFormerLeader(t *testing.T) {
	for _, timeout := range []time.Duration{time.Second, 5 * time.Second} {
		for _, newsAfter := range []time.Duration{2950 * time.Millisecond, 3050 * time.Millisecond} {
			bubble.Run(t, fmt.Sprint(timeout, ",", newsAfter), func(t *testing.T) {
				c := newClient(core.Status{Configuration: configurationAt(9)})
				c.env.SetTuned(&env.Tuned{Tuning: env.Tuning{ElectionTimeout: timeout}})
				c.env.Leader.Set(n2)
				c.opts.Transport = leaders{answer: func(ctx context.Context, to raft.PeerID, r member.AdminRequest) member.AdminReply {
					if to == n2.ID {
						<-ctx.Done()
					}
					return decide(r)
				}}
				time.AfterFunc(newsAfter, func() { c.env.Leader.Set(n3) })
				begun := time.Now()

				_, err := c.Ask(within(t, 10*time.Second), "change peers", removal)

				require.NoError(t, err)
				require.LessOrEqual(t, time.Since(begun), newsAfter+50*time.Millisecond)
			})
		}
	}
}

func TestOutcomeIsUnknownOnlyIfTheRequestWasSent(t *testing.T) {
	for leader, want := range map[raft.Peer]raft.Outcome{{}: raft.NotAppended, n2: raft.Unknown} {
		synctest.Test(t, func(t *testing.T) {
			c := newClient(core.Status{})
			c.env.Leader.Set(leader)

			_, err := c.Ask(within(t, time.Second), "change peers", member.AdminRequest{Op: member.OpChangePeers})

			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.Equal(t, want, raft.OutcomeOf(err))
		})
	}
}

func TestHandOverIsWithdrawnWhenItsTimeIsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.ErrorIs(t, newClient(core.Status{}).HandOver(within(t, time.Second)), context.DeadlineExceeded)
	})
}

func TestSilentMemberHidesNoOtherReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replies := newClient(core.Status{}).AskEach(within(t, time.Second), []raft.Peer{n2, n3}, &member.AdminRequest{Op: member.OpFindCaller})

		require.Len(t, replies, 1)
		require.Equal(t, n3.ID, replies[0].To)
	})
}

func TestResetNeedsEverySurvivorThatMayHaveMore(t *testing.T) {
	for _, c := range []struct {
		name     string
		survivor core.Survivor
		want     error
	}{
		{"a new voter with a shorter log", core.Survivor{ID: "n2", Answered: true, MustAnswer: true}, nil},
		{"a new voter with a longer log", core.Survivor{ID: "n2", Answered: true, Ahead: true}, raft.ErrBadConfiguration},
		{"a silent new voter that had data", core.Survivor{ID: "n2", MustAnswer: true}, raft.ErrBadConfiguration},
		{"a silent former member", core.Survivor{ID: "n3"}, nil},
		{"a former member with a longer log", core.Survivor{ID: "n3", Answered: true, Ahead: true}, raft.ErrBadConfiguration},
	} {
		bubble.Run(t, c.name, func(t *testing.T) {
			client := newClient(core.Status{Survivors: []core.Survivor{c.survivor}})

			require.ErrorIs(t, client.CheckSurvivorsNotAhead(t.Context(), []raft.Peer{{ID: "n1"}, n2}), c.want)
		})
	}
}
