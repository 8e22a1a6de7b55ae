package view

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/engine/env"
	"github.com/jraft-go/jraft/raft"
)

type noLoop struct{}

func (noLoop) Wake() {}

// newLatest returns the status of n1, a voter of three that has just lost its leader.
func newLatest(o Options) *Latest {
	e, l := new(env.Env), new(Latest)
	e.Init("g", "n1", slog.New(slog.DiscardHandler), time.Now(), env.Tuned{Tuning: env.Tuning{ElectionTimeout: time.Second}}, noLoop{})
	o.LastSync = new(atomic.Int64)
	l.Init(e, o)
	s := &core.Status{Last: raft.LogID{Term: 1, Index: 5}}
	s.Configuration.Voters = []raft.Peer{{ID: "n1", Addr: "n1:1"}, {ID: "n2", Addr: "n2:1"}, {ID: "n3", Addr: "n3:1"}}
	l.Store(&View{Status: s, Leaderless: NewLeaderless(e.Now())})
	return l
}

func TestChecksRefuseOnlyWhatAMemberCantServe(t *testing.T) {
	for _, c := range []struct {
		name                       string
		witness, removed, diverged bool
		member, sound              error
	}{
		{name: "a full member"},
		{name: "a witness", witness: true, member: raft.ErrNotLeader, sound: raft.ErrNotLeader},
		{name: "a removed member", removed: true, member: raft.ErrRemoved},
		{name: "a member that has diverged", diverged: true, sound: raft.ErrDiverged},
	} {
		l := newLatest(Options{Witness: c.witness})
		l.Load().Removed = c.removed
		if c.diverged {
			l.Load().Configuration.Verification.Diverged = []raft.PeerID{"n1"}
		}

		require.ErrorIs(t, l.CheckMember(), c.member, c.name)
		require.ErrorIs(t, l.CheckSound(), c.sound, c.name)
	}
}

func TestWaitEndsWithALeaderOrAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLatest(Options{})
		time.AfterFunc(time.Second, func() { l.env.Leader.Set(raft.Peer{ID: "n2"}) })
		leader, err := l.WaitLeader(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, "n2", leader.ID)

		l.env.Leader.Set(raft.Peer{})
		time.AfterFunc(time.Second, func() { l.env.End(nil) })
		_, err = l.WaitLeader(t.Context())
		require.ErrorIs(t, err, raft.ErrStopped)
	})
}

func TestOnlyALongWaitNamesTheSilentVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLatest(Options{})
		l.Load().Leaderless.Heard["n2"] = 0
		wait := func(d time.Duration) error {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			return l.AwaitRetry(ctx)
		}

		require.Equal(t, context.DeadlineExceeded, wait(time.Second))
		require.EqualError(t, wait(4*time.Second), "context deadline exceeded; no leader for 5s: n2 at n2:1 was last heard 5s ago, "+
			"n3 at n3:1 does not answer, or its answers don't reach this member; 1 of 3 voters are up, a leader needs 2")
	})
}

func TestShortGapBetweenLeadersIsNoLossOfTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLatest(Options{})
		time.AfterFunc(time.Second, func() { l.env.Leader.Set(raft.Peer{ID: "n2"}) })

		leader, err := l.AwaitNoLeader(t.Context(), 3*time.Second, 2*time.Second)

		require.NoError(t, err)
		require.EqualValues(t, "n2", leader.ID)
		require.Equal(t, 3*time.Second, l.env.Now())
	})
}

func TestMemberSaysThatItAvoidsAStoredAddress(t *testing.T) {
	l := newLatest(Options{})
	v := l.Load()
	v.Avoided = v.Configuration.Voters[1:]
	v.DialedInstead = map[raft.PeerID]string{"n2": "outdated:1", "n3": ""}

	require.Regexp(t, `n2 at outdated:1 [^(]+\(the log has n2:1, but the stored address is not dialed`, l.WhyNoLeader(v))

	// A learner reports the addresses too.
	v.Configuration.Voters = v.Avoided
	require.Contains(t, l.WhyNoLeader(v), "n3 at n3:1 can't be reached (the stored address is not dialed")
}
