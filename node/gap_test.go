package node_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
)

// leaderGaps records when leaderships begin and end.
type leaderGaps struct {
	mu    sync.Mutex
	ended time.Time       // when the last leader ended
	gaps  []time.Duration // until the next began
}

// leaderLog fills leaderGaps from what the members log.
type leaderLog struct {
	slog.Handler
	r     *leaderGaps
	cause bool // only a former leader logs why it no longer leads
}

func (leaderLog) Enabled(context.Context, slog.Level) bool { return true }

func (h leaderLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	isCause := func(a slog.Attr) bool { return a.Key == "cause" }
	h.cause = h.cause || slices.ContainsFunc(attrs, isCause)
	return h
}

func (h leaderLog) Handle(_ context.Context, rec slog.Record) error {
	if rec.Message != "raft: role or leader changed" {
		return nil
	}
	now, role, r := time.Now(), "", h.r
	rec.Attrs(func(a slog.Attr) bool {
		if a.Key == "role" {
			role = a.Value.String()
		}
		return true
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if role == "leader" && !r.ended.IsZero() {
		r.gaps = append(r.gaps, now.Sub(r.ended))
		r.ended = time.Time{}
	}
	if h.cause {
		r.ended = now
	}
	return nil
}

// TestGapAtHandOver measures how long there is no leader when leadership is handed over: about the
// time of a vote, which is a round trip and a sync.
func TestGapAtHandOver(t *testing.T) {
	r := &leaderGaps{}
	c, _ := sockets(t, 3, func(o *node.Options) { o.Logger = slog.New(leaderLog{r: r}) })
	c.write(c.leader(), 0, 10)
	r.mu.Lock()
	r.gaps = nil
	r.mu.Unlock()
	for range 20 {
		_, err := c.leader().TransferLeadership(within(t, 10*time.Second), "")
		require.NoError(t, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	slices.Sort(r.gaps)
	require.GreaterOrEqual(t, len(r.gaps), 10)
	median := r.gaps[len(r.gaps)/2]
	t.Logf("nobody led for %v (median), %v at most", median, r.gaps[len(r.gaps)-1])
	require.Less(t, median, 100*time.Millisecond, "no election timeout was needed")
}

// TestReadyAtOnce measures how long a group that has started as a whole needs until a member can
// write. An election needs a round trip and a sync, and no timeout.
func TestReadyAtOnce(t *testing.T) {
	slow.Test(t)
	c, _ := sockets(t, 3)
	var took []time.Duration
	for range 11 {
		c.stopAll()
		var last *node.Node
		for _, p := range c.peers {
			last = c.start(p.ID)
		}
		begin := time.Now()
		_, err := last.Apply(within(t, 10*time.Second), []byte("x"))
		require.NoError(t, err)
		took = append(took, time.Since(begin))
	}
	slices.Sort(took)
	t.Logf("from the last start to the first write: %v (median), %v at most", took[5], took[10])
	require.Less(t, took[5], 500*time.Millisecond, "half an election timeout")
}
