package trialwatch

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// byFirstByte takes a command's first byte for its request ID. A command has a key if it ends with "k".
type byFirstByte struct{}

func (byFirstByte) RequestID(cmd []byte) (id uint64, hasKey bool) {
	return uint64(cmd[0]), cmd[len(cmd)-1] == 'k'
}

func TestWhichCallsCountAsCallers(t *testing.T) {
	const trialAge = 10 * time.Second
	for _, c := range []struct {
		name, onTrial, called string
		callAge               time.Duration
		want                  bool
	}{
		{"the original call", "a", "a", trialAge, true},
		{"the original call, by a slower clock", "a", "a", 9 * time.Second, true},
		{"a later call of an equal command", "a", "a", 8 * time.Second, false},
		{"a retry with the same key", "ak", "ak", 0, true},
		{"another command", "ak", "bk", trialAge, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var w Watch
			w.SetCommand(time.Minute, []byte(c.onTrial))
			var all Callers
			all.Add(time.Hour, []byte(c.called))

			check := w.BeginCheck(time.Minute+trialAge, timeout, byFirstByte{})

			require.Equal(t, c.want, all.Has(time.Hour+c.callAge, check.Query, byFirstByte{}))
		})
	}
}

func TestCallersHasExactlyTheCallsUnderWay(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var all Callers
		var slots [4 * keptSlots]int
		for range 1000 {
			id := rng.IntN(len(slots))
			require.Equal(t, slots[id] != 0, all.Has(0, Query{ID: uint64(id)}, byFirstByte{}), "seed %d", seed)
			if slots[id] == 0 {
				slots[id] = all.Add(0, []byte{byte(id)})
			} else {
				all.Remove(slots[id])
				slots[id] = 0
			}
		}
		for _, slot := range slots {
			all.Remove(slot)
		}
		require.False(t, all.Has(0, Query{}, nil), "seed %d", seed)
		require.LessOrEqual(t, len(all.slots), keptSlots, "seed %d", seed)
	}
}

func TestQuickCommandAllocatesNothing(t *testing.T) {
	var all Callers
	var w Watch
	require.Zero(t, testing.AllocsPerRun(100, func() {
		slot := all.Add(0, command)
		w.SetCommand(0, command)
		w.SetCommand(0, nil)
		all.Remove(slot)
	}))
}
