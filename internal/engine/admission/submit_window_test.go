package admission

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fill enters commands with the given estimate until the window is full.
func (s *SubmitWindow) fill(f Facts, cost time.Duration) (places []Place) {
	for !s.MustWait() {
		places = append(places, s.Enter(f, false, func() Estimate { return Estimate{Mean: cost} }))
	}
	return places
}

func TestImportSettlesAtAWindowOfWork(t *testing.T) {
	for each, want := range map[time.Duration]int{ms: 500, 50 * ms: 10, 2 * time.Second: minSubmits} {
		var s SubmitWindow
		f := Facts{Now: time.Minute}
		places := s.fill(f, 0)
		require.Len(t, places, firstSubmits)
		for range 2000 {
			f.Now, f.Busy = f.Now+each, f.Busy+each
			s.Applied(places[0], f)
			s.Leave()
			places = append(places[1:], s.fill(f, 0)...)
		}
		require.InDelta(t, want, len(places), 1, "commands of %v", each)
	}
}

func TestOnlyABlockedStateMachineLiftsTheLimit(t *testing.T) {
	for name, c := range map[string]struct {
		cost     time.Duration
		progress Progress
		loads    int64
		lifted   bool
	}{
		"blocked":                   {progress: Progress{Committed: 5}, lifted: true},
		"nothing is committed":      {},
		"it installs a snapshot":    {progress: Progress{Committed: 5}, loads: 1},
		"a batch may take longer":   {progress: Progress{Committed: 5, InBatches: true}},
		"the commands are slow":     {progress: Progress{Committed: 5}, cost: time.Second},
		"they only seem to be slow": {progress: Progress{Committed: 5, LatestWereQuick: true}, cost: time.Second, lifted: true},
	} {
		var s SubmitWindow
		var checks Checks
		s.fill(Facts{Now: time.Minute}, c.cost)
		for range blockedChecks {
			require.True(t, s.MustWait(), name)
			c.progress.Loaded += c.loads
			s.Check(&checks, c.progress)
		}
		require.Equal(t, c.lifted, !s.MustWait(), name)
	}
}

func TestPauseDoublesTheLimitAndADeadlineOverridesIt(t *testing.T) {
	var s SubmitWindow
	s.fill(Facts{Now: time.Minute}, 0)
	paused := Facts{Now: s.PausedAt()}
	s.NotePause(paused)
	require.Len(t, s.fill(paused, 0), firstSubmits)
	s.AddHurried(1)
	require.False(t, s.MustWait())
}
