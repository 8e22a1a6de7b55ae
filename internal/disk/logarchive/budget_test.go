package logarchive

import (
	"flag"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var budgetSeeds = flag.Int("budget-seeds", 12, "the number of seeds of TestBudgetUnderFaults")

const modelMinFree = 768

// modelDisk has an archive, and the earlier states of several groups. Its sizes stand for MiB.
type modelDisk struct {
	*testing.T
	random  *rand.Rand
	archive *Archive
	log     strings.Builder
	now     time.Time

	// free is the true free space. The disk leaves out the late part of it, for as long as delay.
	free  int64
	late  []freedSpace
	delay time.Duration
	// A write waits for room until fullUntil.
	fullUntil time.Time

	// kept and evicted are sorted, oldest first.
	kept, evicted []modelItem
	segments      uint64
}

// modelItem is a segment, or a state of a group from 1 on.
type modelItem struct {
	group int
	at    time.Time
	bytes int64
}

func TestBudgetUnderFaults(t *testing.T) {
	for seed := range uint64(*budgetSeeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			defer func() {
				if t.Failed() {
					t.Logf("replay: go test ./internal/disk/logarchive -run '%s$' -budget-seeds %d", t.Name(), seed+1)
				}
			}()
			d := &modelDisk{T: t, random: rand.New(rand.NewPCG(seed, 0)), now: time.Unix(1e9, 0), free: 4000}
			d.delay = []time.Duration{0, time.Millisecond, 30 * time.Second, 55 * time.Second}[seed%4]
			d.archive = New(d.limits, func() Admission { return AdmitAll })
			for range 3 {
				d.grow()
				d.runShort()
			}
			require.Equal(t, len(d.evicted), strings.Count(d.log.String(), "short of room"), "each eviction is logged")
		})
	}
}

func (d *modelDisk) limits() Limits {
	return Limits{Now: d.now, Bytes: math.MaxInt32, MinFree: modelMinFree, States: func() (states []State) {
		byGroup := slices.SortedStableFunc(slices.Values(d.kept), func(x, y modelItem) int { return x.group - y.group })
		for _, item := range byGroup {
			if item.group > 0 {
				states = append(states, State{Time: item.at, Bytes: item.bytes, Remove: func() { d.remove(item.at) }})
			}
		}
		return states
	}}
}

func (d *modelDisk) reading() Disk {
	d.late = slices.DeleteFunc(d.late, func(f freedSpace) bool { return d.now.Sub(f.at) >= d.delay })
	free := d.free
	for _, f := range d.late {
		free -= f.bytes
	}
	return Disk{Free: max(free, 0), IsFull: d.now.Before(d.fullUntil)}
}

func (d *modelDisk) remove(at time.Time) {
	oldest := d.kept[0]
	require.True(d, oldest.at.Equal(at), "the data of %v is evicted before that of %v", at, oldest.at)
	d.kept, d.evicted = d.kept[1:], append(d.evicted, oldest)
	d.free, d.late = d.free+oldest.bytes, append(d.late, freedSpace{d.now, oldest.bytes})
}

func (d *modelDisk) logger() *slog.Logger { return slog.New(slog.NewTextHandler(&d.log, nil)) }

func (d *modelDisk) wait(seconds int) {
	log := d.logger()
	for range seconds {
		d.now = d.now.Add(time.Second)
		require.NoError(d, d.archive.Evict(d.reading, log, func(f File) error {
			d.remove(f.To)
			return nil
		}))
	}
}

// grow adds segments and states, far beyond the disk's size.
func (d *modelDisk) grow() {
	for range 130 {
		item := modelItem{max(d.random.IntN(12)-8, 0), d.now, 1 + d.random.Int64N(64)}
		d.kept, d.free = append(d.kept, item), d.free-item.bytes
		if item.group == 0 {
			d.segments++
			d.archive.live = []File{{Segment: d.segments, To: item.at}}
			require.NoError(d, d.archive.Retire(d.segments, item.bytes, d.reading(), d.logger(), func(File) (bool, error) { return true, nil }))
			require.True(d, d.archive.Has(d.segments), "the archive has a hole")
		}
		d.wait(1 + d.random.IntN(8))
		// A write can hide the late report of as much space, for a while.
		require.GreaterOrEqual(d, d.free, int64(modelMinFree/2), "the archive fills the disk")
		if d.delay == 0 {
			require.GreaterOrEqual(d, d.free, int64(modelMinFree))
		}
	}
	d.wait(180)
	require.GreaterOrEqual(d, d.free, int64(modelMinFree))
}

// runShort lets another program take room for a while.
func (d *modelDisk) runShort() {
	missing, before := 1+d.random.Int64N(modelMinFree-1), len(d.evicted)
	if d.random.IntN(4) == 0 {
		// It takes a moment until the writes notice that there is room again.
		missing, d.fullUntil = modelMinFree, d.now.Add(4*time.Second)
	}
	taken := d.free - modelMinFree + missing
	d.free -= taken
	d.wait(1 + d.random.IntN(150))
	d.free += taken
	d.wait(70)
	for _, item := range d.evicted[before:] {
		require.Positive(d, missing, "more is evicted than was missing")
		missing -= item.bytes
	}
	require.LessOrEqual(d, missing, int64(0), "less is evicted than was missing")
}

func TestSpaceThatNeverReturnsIsEvictedAgain(t *testing.T) {
	for patience, isFull := range map[time.Duration]bool{time.Minute: false, 5 * time.Second: true} {
		var b Budget
		files, l := []File{{Segment: 1, Bytes: 10}, {Segment: 2, Bytes: 10}}, Limits{Bytes: 20, MinFree: 10, IsFull: isFull}
		plan := b.Plan(files, l, 5)
		require.Len(t, plan, 1)
		b.Freed(plan[0], 5)
		l.Now = l.Now.Add(patience - 1)
		require.Empty(t, b.Plan(files[1:], l, 5))
		l.Now = l.Now.Add(1)
		require.Len(t, b.Plan(files[1:], l, 5), 1)
	}
}
