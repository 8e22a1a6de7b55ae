package member

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// The group acknowledges one write in each millisecond, so a state at index i lacks a write from millisecond i+1 on.
func TestStalenessIsNeverUnderstated(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		var s Staleness
		var applied Applied
		var fresh core.Fresh
		applied.start(0)
		isLive, hears, applies := false, true, true
		for i := raft.Index(1); i < 5000; i++ {
			now := time.Duration(i) * time.Millisecond
			if random.IntN(200) == 0 {
				isLive, hears, applies = random.IntN(2) == 0, random.IntN(3) > 0, random.IntN(3) > 0
			}
			if isLive || (hears && random.IntN(10) == 0) {
				fresh = core.Fresh{At: now, Index: i}
			}
			if applies {
				applied.Advance(min(applied.Load()+raft.Index(random.IntN(4)), fresh.Index))
			}
			s.note(now, fresh, isLive, &applied)
			// A live index is taken to hold until the next input, which is one millisecond later.
			at, _ := s.CurrentAt(applied.Load(), now)
			require.LessOrEqual(t, at, time.Duration(applied.Load()+1)*time.Millisecond, "seed %d, write %d", seed, i)
		}
	}
}

func TestStalenessOfASteadyLagIsPrecise(t *testing.T) {
	const lag = 3000
	var s Staleness
	var applied Applied
	applied.start(0)
	for i := raft.Index(1); i < 10*lag; i++ {
		now := time.Duration(i) * time.Millisecond
		applied.Advance(max(i, lag) - lag)
		s.note(now, core.Fresh{At: now, Index: i}, false, &applied)
		if at, _ := s.CurrentAt(applied.Load(), now); i > 2*lag {
			require.InEpsilon(t, lag*time.Millisecond, now-at, 0.2)
		}
	}
}

func TestStalenessOfAHungMemberTakesLittleMemory(t *testing.T) {
	var s Staleness
	var applied Applied
	applied.start(0)
	for i := raft.Index(1); i < 100_000; i++ {
		now := time.Duration(i) * time.Second
		s.note(now, core.Fresh{At: now, Index: i}, true, &applied)
	}
	require.Less(t, len(s.unapplied), 100)
}

func TestStalenessForgetsWritesThatARecoveryHasDropped(t *testing.T) {
	var s Staleness
	var applied Applied
	applied.start(5)
	s.note(time.Second, core.Fresh{At: time.Second, Index: 10}, false, &applied)
	s.note(time.Minute, core.Fresh{At: time.Minute, Index: 6}, false, &applied)
	at, committed := s.CurrentAt(6, time.Minute)
	require.Equal(t, time.Minute, at)
	require.EqualValues(t, 6, committed)
}
