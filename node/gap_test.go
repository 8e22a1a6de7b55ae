package node_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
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

// TestGapAtHandOver measures how long there is no leader when leadership is handed over: at most the round trip of a
// vote.
func TestGapAtHandOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &leaderGaps{}
		c := newMemoryCluster(t, 3, func(o *node.Options) { calm(o); o.Logger = slog.New(leaderLog{r: r}) })
		c.setLinks(lan)
		c.write(c.leader(), 0, 10)
		for range 20 {
			_, err := c.leader().TransferLeadership(within(t, 10*time.Second), "")
			require.NoError(t, err)
		}
		synctest.Wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		require.Len(t, r.gaps, 20)
		require.LessOrEqual(t, slices.Max(r.gaps), 2*lan.DelayMax)
	})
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
		c.insist(func(ctx context.Context) error {
			_, err := last.Apply(ctx, []byte("x"))
			return err
		})
		took = append(took, time.Since(begin))
	}
	slices.Sort(took)
	t.Logf("from the last start to the first write: %v (median), %v at most", took[5], took[10])
	require.Less(t, took[2], 500*time.Millisecond, "half an election timeout; the slower starts measure the machine")
}
