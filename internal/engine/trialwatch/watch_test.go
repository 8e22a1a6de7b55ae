package trialwatch

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// timeout is the election timeout.
const timeout = time.Second

var (
	command             = []byte("a")
	miss, found, unsure = Result{}, Result{Found: true}, Result{IsUnsure: true}
)

// watchAfter returns a Watch whose running trial has had searches with the given results.
func watchAfter(results ...Result) *Watch {
	w := new(Watch)
	w.SetCommand(0, command)
	for i, result := range results {
		w.EndCheck(w.BeginCheck(time.Duration(i+1)*timeout, timeout, byFirstByte{}), result)
	}
	return w
}

func TestSearchesDecideALongTrial(t *testing.T) {
	for _, c := range []struct {
		name            string
		results         []Result
		abandoned, hung bool
	}{
		{"no search yet", nil, false, false},
		{"two misses", []Result{miss, miss}, false, false},
		{"three misses", []Result{miss, miss, miss}, true, true},
		{"a retry between the misses", []Result{miss, miss, found, miss, miss}, false, false},
		{"a late retry", []Result{miss, miss, miss, found}, false, false},
		{"a member can't search", []Result{unsure, unsure, unsure}, false, true},
		{"that member was upgraded", []Result{unsure, unsure, miss}, true, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := watchAfter(c.results...)
			require.Equal(t, c.abandoned, w.IsAbandoned())
			require.Equal(t, c.hung, w.IsHung(HangFacts{Age: time.Hour}))
		})
	}
}

func TestWhenATrialWithoutACallerIsHung(t *testing.T) {
	for facts, want := range map[HangFacts]bool{
		{Age: time.Minute - 1}:                 false,
		{Age: time.Minute}:                     true,
		{Age: time.Hour, IsAlarm: true}:        false,
		{Age: time.Hour, SharesProcess: true}:  false,
		{Age: time.Hour - 1, Limit: time.Hour}: false,

		{Age: time.Second, Limit: time.Second, IsAlarm: true, SharesProcess: true}: true,
	} {
		require.Equal(t, want, new(Watch).IsHung(facts), "%+v", facts)
	}
}

// Commands begin and end at any moment, also during a search. A running trial must always have exactly one check pending, and
// only its own searches may count against it.
func TestTrialIsJudgedOnlyByItsOwnSearches(t *testing.T) {
	for seed := range uint64(50) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var w Watch
		var now, begun time.Duration
		var running []byte
		var check *Check
		var isPending, isOwnSearch bool
		misses := 0
		schedule := func(needsCheck bool) {
			require.Equal(t, running != nil && !isPending, needsCheck, "seed %d", seed)
			isPending = isPending || needsCheck
		}
		for range 500 {
			now += time.Duration(rng.IntN(3)) * timeout / 2
			switch {
			case rng.IntN(10) == 0:
				running, begun, misses, isOwnSearch = [][]byte{nil, command}[rng.IntN(2)], now, 0, false
				schedule(w.SetCommand(now, running))
			case check != nil:
				result := Result{Found: rng.IntN(5) == 0}
				if isOwnSearch && result.Found {
					misses = 0
				} else if isOwnSearch {
					misses++
				}
				isPending = false
				schedule(w.EndCheck(*check, result))
				check = nil
			case isPending:
				check = new(w.BeginCheck(now, timeout, byFirstByte{}))
				isOwnSearch = running != nil && now-begun >= timeout
				require.Equal(t, isOwnSearch, check.NeedsSearch, "seed %d", seed)
			}
			require.Equal(t, misses >= maxMisses, w.IsAbandoned(), "seed %d", seed)
		}
	}
}
