package pause

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

const timeout = time.Second

// leaderAt describes a leader that applies 100 entries a second, and is busy for the given share of the time.
func leaderAt(seconds int, busy float64) Reading {
	at := time.Duration(seconds) * time.Second
	return Reading{At: at, Busy: time.Duration(busy * float64(at)), Applied: raft.Index(10000 + 100*seconds)}
}

func TestWhichLearnerNeedsPauses(t *testing.T) {
	for name, c := range map[string]struct {
		gap, entriesPerSecond int
		busy, fixedShare      float64
		want                  bool
	}{
		"it keeps its distance":           {gap: 2000, entriesPerSecond: 100, busy: 1, want: true},
		"it gains by itself":              {gap: 2000, entriesPerSecond: 120, busy: 1},
		"it is far slower":                {gap: 2000, entriesPerSecond: 50, busy: 1},
		"it is near":                      {gap: 50, entriesPerSecond: 100, busy: 1},
		"the leader has idle time":        {gap: 2000, entriesPerSecond: 100, busy: 0.7},
		"the leader is busy with commits": {gap: 2000, entriesPerSecond: 100, busy: 1, fixedShare: 0.5},
	} {
		t.Run(name, func(t *testing.T) {
			var l Learner
			for s := range lapTimeouts + 2 {
				require.False(t, l.NeedsPauses(time.Duration(s)*time.Second, timeout), "the first lap has not ended")
				leader := leaderAt(s, c.busy)
				leader.FixedShare = c.fixedShare
				l.Report(raft.Index(10000-c.gap+s*c.entriesPerSecond), leader, timeout)
			}
			require.Equal(t, c.want, l.NeedsPauses((lapTimeouts+2)*timeout, timeout))
			require.False(t, l.NeedsPauses((lapTimeouts+2+hangTimeouts)*timeout, timeout), "the learner hangs")
		})
	}
}

func TestPauseLastsOneTimeoutBeyondTheBacklog(t *testing.T) {
	var c Cycle
	for s, step := range []struct{ hasBacklog, holds bool }{
		{true, false}, {true, true}, {true, true}, {false, true}, {false, false},
	} {
		c.Advance(leaderAt(s+1, 1), step.hasBacklog, timeout)
		require.Equal(t, step.holds, c.Holds(), "second %d", s+1)
	}
}

func TestPauseEndsAlthoughTheBacklogStays(t *testing.T) {
	var c Cycle
	for s := 1; s <= 2+maxHoldTimeouts; s++ {
		c.Advance(leaderAt(s, 1), true, timeout)
		require.Equal(t, s >= 2 && s < 2+maxHoldTimeouts, c.Holds(), "second %d", s)
	}
}

func TestNoPauseOnceTheLoadHasDropped(t *testing.T) {
	var c Cycle
	for s := 1; s < 10; s++ {
		c.Advance(leaderAt(s, 0.5), true, timeout)
		require.False(t, c.Holds())
	}
}
