package typed_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/kv/kvtest"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// This file opens a state on disk with another release of the program.

type (
	gaugeKey struct {
		Site  string
		At    time.Time
		Slot  uint16
		Spare bool
		Tag   [2]byte
	}
	gaugeValue struct {
		Level int32
		Ratio float32
	}
	gauges struct {
		Readings typed.Map[gaugeKey, gaugeValue]
		Names    typed.Map[uint32, string]
		Plain    map[string]int
	}
)

const gaugeCount = 200

func gaugesOnDisk(t *testing.T) (*kvtest.Disk, fsm.StateMachine) {
	app := typed.New[gauges](typed.NoRollback())
	typed.Index[int32](app, "level", func(g *gauges) *typed.Map[gaugeKey, gaugeValue] { return &g.Readings }, "Level")
	add := typed.Command(app, "add", func(g *gauges, _ raft.Entry, i int) (none, error) {
		key := gaugeKey{Site: fmt.Sprint("s\x00", i%3)[:i%4], Slot: uint16(i), Tag: [2]byte{0, byte(i % 2)}}
		if i%5 > 0 {
			key.At = time.Unix(int64(i-50), int64(i))
		}
		g.Readings.Set(key, gaugeValue{int32(i%7 - 3), float32(i) / 8})
		g.Names.Set(uint32(i*i), fmt.Sprint(i))
		g.Plain[fmt.Sprint(i)] = i
		return none{}, nil
	})
	disk := &kvtest.Disk{}
	d := newDirect(t, must(openOn(t, disk, app)))
	for i := range gaugeCount {
		must(add.Do(t.Context(), d, i))
	}
	return disk, d.machines[0]
}

func TestAnotherReleaseOpensTheDiskAsItWouldRestoreASnapshot(t *testing.T) {
	type (
		moreFields struct {
			Level int64
			Ratio float32
			Unit  string
		}
		widerRatio struct {
			Level int32
			Ratio float64
		}
		otherKey struct {
			Slot int64
			Tag  [3]byte
			New  string
			At   time.Time
			Site string
		}
		state[K comparable, V, N, P any] struct {
			Readings typed.Map[K, V]
			Names    N
			Plain    P
		}
		names = typed.Map[uint32, string]
		plain = map[string]int
	)
	for name, c := range map[string]struct {
		program
		rewrites bool
		problem  string
	}{
		"more fields":     {program: typed.New[state[gaugeKey, moreFields, names, plain]](typed.NoRollback())},
		"wider keys":      {program: typed.New[state[gaugeKey, gaugeValue, typed.Map[uint64, string], plain]](typed.NoRollback())},
		"signed keys":     {program: typed.New[state[gaugeKey, gaugeValue, typed.Map[int64, string], plain]](typed.NoRollback()), rewrites: true},
		"a wider float":   {program: typed.New[state[gaugeKey, widerRatio, names, plain]](typed.NoRollback()), rewrites: true},
		"pointers":        {program: typed.New[state[gaugeKey, *gaugeValue, names, plain]](typed.NoRollback()), rewrites: true},
		"other keys":      {program: typed.New[state[otherKey, gaugeValue, names, plain]](typed.NoRollback()), rewrites: true},
		"to a Map":        {program: typed.New[state[gaugeKey, gaugeValue, names, typed.Map[string, int]]](typed.NoRollback()), rewrites: true},
		"to a Go map":     {program: typed.New[state[gaugeKey, gaugeValue, map[uint32]string, plain]](typed.NoRollback())},
		"a removed field": {program: typed.New[state[gaugeKey, struct{ Level int32 }, names, plain]](typed.NoRollback()), problem: `no field "Ratio"`},
		"narrower keys":   {program: typed.New[state[gaugeKey, gaugeValue, typed.Map[uint8, string], plain]](typed.NoRollback()), problem: "does not fit"},
		"merged keys":     {program: typed.New[state[struct{ Site string }, gaugeValue, names, plain]](typed.NoRollback()), problem: "no field"},
		"a removed Map":   {program: typed.New[struct{ Plain plain }](typed.NoRollback()), problem: `no field "Names"`},
	} {
		t.Run(name, func(t *testing.T) {
			disk, old := gaugesOnDisk(t)
			snapshot, before := snapshotOf(old), digestOf(old)
			inMemory := c.NewMachine()
			want := inMemory.Restore(streamOf(snapshot))

			m, err := restartOn(t, disk, old, c.program)

			if c.problem != "" {
				require.ErrorContains(t, want, c.problem)
				require.ErrorContains(t, err, c.problem)
				require.ErrorIs(t, err, raft.ErrFormat)
				require.Equal(t, before, digestOf(must(openOn(t, disk, typed.New[gauges](typed.NoRollback())))), "the data is intact")
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.rewrites, bridge.MachineOf(m).Progress() > 0)
			require.Equal(t, digestOf(inMemory), digestOf(m))
			m = must(restartOn(t, disk, m, c.program))
			require.Zero(t, bridge.MachineOf(m).Progress(), "the next start rewrites nothing")
			require.Equal(t, digestOf(inMemory), digestOf(m))
		})
	}
}

func TestAnIndexOnDiskIsBuiltOnceAndDeletedWithItsDeclaration(t *testing.T) {
	type state struct {
		Readings typed.Map[gaugeKey, gaugeValue]
		Names    typed.Map[uint32, string]
		Plain    map[string]int `codec:",small"`
	}
	readings := func(s *state) *typed.Map[gaugeKey, gaugeValue] { return &s.Readings }
	renamed, unique := typed.New[state](), typed.New[state]()
	typed.Index[int64](renamed, "height", readings, "Level")
	byLevel := typed.Index[int32](unique, "level", readings, "Level", typed.Unique())
	disk, m := gaugesOnDisk(t)

	m = must(restartOn(t, disk, m, renamed))
	require.Zero(t, bridge.MachineOf(m).Progress(), "the index has the same content")

	for _, builds := range []bool{true, false} {
		m = must(restartOn(t, disk, m, unique))
		require.Equal(t, builds, bridge.MachineOf(m).Progress() > 0)
		require.Len(t, keysIn(byLevel.Range(m.(interface{ TypedState() any }).TypedState().(*state), typed.Equal[int32](-3))), 29)
		require.Contains(t, fmt.Sprint(bridge.MachineOf(m).Warnings()), fmt.Sprintf(`%d in "level"`, gaugeCount-7))
	}

	m = must(restartOn(t, disk, m, typed.New[state]()))
	written(bridge.MachineOf(m).Durable().Checkpoint())
	require.InDelta(t, 2*gaugeCount, disk.Entries(), 10)
}

func TestTwoFieldsOnDiskGoOnSharingAMap(t *testing.T) {
	type state struct{ Open, Old typed.Map[string, int] }
	app := typed.New[state]()
	add := typed.Command(app, "add", func(s *state, _ raft.Entry, key string) ([]string, error) {
		s.Old = s.Open
		s.Open.Set(key, 1)
		return slices.Sorted(maps.Keys(maps.Collect(s.Old.All()))), nil
	})
	disk := &kvtest.Disk{}
	d := newDirect(t, must(openOn(t, disk, app)), app.NewMachine())
	for i := range 100 {
		must(add.Do(t.Context(), d, fmt.Sprint(i)))
		if i%30 == 0 {
			d.machines[0] = must(restartOn(t, disk, d.machines[0], app))
		}
	}
}
