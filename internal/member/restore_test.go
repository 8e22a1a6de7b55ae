package member

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// Proposals and their outcomes get lost at random.
func TestLastChunkWaitsForThePreload(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size, loadTime := rapid.Int64Range(1, 20).Draw(t, "size"), time.Duration(rapid.IntRange(0, 60).Draw(t, "seconds"))*time.Second
		r := NewRestore(1, 0, size, 0, 3)
		for range 2 {
			p, _ := r.Next(0)
			r.Settled(0, p.Chunk.Number, 1, &apply.Verdict{Preloads: true}, nil)
		}

		// These variables model the applier.
		var next uint32
		var staged int64
		var now, loadedAt time.Duration
		loads, restored, losses := false, false, 10
		stage := func(p RestoreProposal) any {
			switch {
			case p.Chunk.Number > next:
				return apply.ErrRestoreEnded
			case p.Chunk.Number == next:
				require.False(t, restored)
				require.Equal(t, staged, p.Offset)
				next, staged = next+1, staged+int64(p.Length)
			}
			switch {
			case p.Chunk.Last:
				require.True(t, loads && now >= loadedAt && staged == size && p.Chunk.Number == next-1)
				restored = true
			case p.Length == 0 && !loads:
				loads, loadedAt = true, now+loadTime
			}
			if p.Length == 0 && now < loadedAt {
				return apply.Preloading{}
			}
			return nil
		}

		for _, _, over := r.Outcome(); !over; _, _, over = r.Outcome() {
			var window []RestoreProposal
			for p, ok := r.Next(now); ok; p, ok = r.Next(now) {
				window = append(window, p)
			}
			if window == nil {
				at, ok := r.Deadline()
				require.True(t, ok)
				require.Less(t, at-now, restorePatience/10)
				now = at
			}
			for _, p := range window {
				fate := rapid.SampledFrom([]string{"", "", "", "", "proposal lost", "outcome lost"}).Draw(t, "fate")
				if fate == "" || losses == 0 {
					r.Settled(now, p.Chunk.Number, 1, stage(p), nil)
					continue
				}
				if fate == "outcome lost" {
					stage(p)
				}
				losses--
				r.Settled(now, p.Chunk.Number, 0, nil, &raft.Error{Outcome: raft.Unknown, Err: raft.ErrLeadershipLost})
			}
		}
		_, err, _ := r.Outcome()
		require.NoError(t, err)
		require.True(t, restored)
	})
}
