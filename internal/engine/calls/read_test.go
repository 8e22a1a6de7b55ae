package calls

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// QueueRead answers a read at once, with the next refusal, or else with the read index 7.
func (m *fakeReplica) QueueRead(r *member.Read) error {
	m.reads++
	if m.reads <= len(m.refusals) {
		r.Caller.Ready(m.refusals[m.reads-1])
	} else {
		r.Until = max(r.Until, 7)
		r.Caller.Ready(nil)
	}
	return nil
}

func (m *fakeReplica) StateIsFull() bool          { return false }
func (m *fakeReplica) OldestWrite() time.Duration { return 0 }

func TestReadAsksTheLeaderUnlessItMayBeStale(t *testing.T) {
	for _, c := range []struct {
		name     string
		options  ReadOptions
		refusals []error
		index    raft.Index
		err      error
		reads    int
	}{
		{name: "a stale read", options: ReadOptions{Mode: Stale}, index: 3},
		{name: "a linearizable read", index: 7, reads: 1},
		{name: "a read without a lease", options: ReadOptions{Mode: Lease}, index: 7, reads: 1},
		{name: "a lost leader", refusals: []error{raft.ErrLeadershipLost}, index: 7, reads: 2},
		{name: "a busy leader", refusals: []error{raft.ErrBusy}, err: raft.ErrBusy, reads: 1},
	} {
		m := &fakeReplica{refusals: c.refusals}
		r := newProposer(m).reader
		r.env.Leader.Set(raft.Peer{ID: "n2"})
		r.applied.Advance(3)

		index, err := r.AwaitFresh(t.Context(), c.options)

		require.ErrorIs(t, err, c.err, c.name)
		require.Equal(t, c.index, index, c.name)
		require.Equal(t, c.reads, m.reads, c.name)
		pending, _ := r.Counts()
		require.Zero(t, pending, c.name)
	}
}

func TestStaleReadWaitsForTheRecalledEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newProposer(&fakeReplica{}).reader
		r.opts.Recalled = 5
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := r.AwaitFresh(ctx, ReadOptions{Mode: Stale})
		require.ErrorContains(t, err, "has applied its log up to entry 0 of 5")

		time.AfterFunc(time.Second, func() { r.applied.Advance(5) })
		index, err := r.AwaitFresh(t.Context(), ReadOptions{Mode: Stale})

		require.NoError(t, err)
		require.EqualValues(t, 5, index)
	})
}

func TestOnlyASlowCallIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		p := newProposer(&fakeReplica{refusals: []error{raft.ErrNoLeader}})
		p.env.Logger = slog.New(slog.NewTextHandler(&log, nil))
		p.tracer.NoteLeaderChange(p.env.Now(), "n3")
		time.AfterFunc(5*time.Second, func() { p.env.Leader.Set(raft.Peer{ID: "n2"}) })

		_, err := p.Apply(t.Context(), []byte("waits for a leader"), CommandOptions{}, member.Attempts{})
		require.NoError(t, err)
		require.Contains(t, log.String(), "slow")

		log.Reset()
		time.Sleep(time.Minute)
		_, err = p.Apply(t.Context(), []byte("does not wait"), CommandOptions{}, member.Attempts{})
		require.NoError(t, err)
		require.Empty(t, log.String())
	})
}
