package cluster

import (
	"flag"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
)

var large = flag.Bool("large", false, "compare 200 groups with 2,000")

// effort is what a cluster has spent. Allocations stand for CPU work, because they don't depend on
// the machine. They are those of the whole test program, so these tests run alone.
type effort struct {
	time                          time.Duration
	messages, allocations, rounds uint64
}

func (e effort) String() string {
	return fmt.Sprintf("%v, %d messages, %d allocations, %d rounds", e.time, e.messages,
		e.allocations, e.rounds)
}

func (w *ward) measure(f func()) effort {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	begun, sent, rounds := time.Now(), w.net.Stats().Sent, w.status().Rounds
	f()
	runtime.ReadMemStats(&after)
	return effort{time.Since(begun), w.net.Stats().Sent - sent, after.Mallocs - before.Mallocs,
		w.status().Rounds - rounds}
}

func liveHeap() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // of what pools have held
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

type costs struct {
	heap         uint64
	idle, repair effort
}

// costsOf lets a cluster idle, and then repair the loss of a process.
func costsOf(t *testing.T, processes, groups int) (c costs) {
	synctest.Test(t, func(t *testing.T) {
		empty := liveHeap()
		w := newWard(t, processes, groups)
		w.slowDown()
		w.eventually("the cluster rests", func() bool {
			return w.measure(func() { time.Sleep(15 * time.Second) }).rounds == 0
		})
		c.heap = liveHeap() - empty
		c.idle = w.measure(func() { time.Sleep(time.Minute) })

		victim, leader := w.ids()[processes-1], w.leader()
		if victim == leader.hostOpts.ID {
			victim = w.ids()[processes-2]
		}
		w.kill(victim)
		w.eventually("it is taken for dead", func() bool { return len(w.status().Dead) > 0 })
		c.repair = w.measure(func() {
			w.eventually("it is forgotten", func() bool { return len(w.status().Dead) == 0 })
		})
		w.awaitOrder(w.ids()...)
	})
	t.Logf("%d groups: %d KiB; idle: %v; repair: %v", groups, c.heap>>10, c.idle, c.repair)
	return c
}

func testScale(t *testing.T, processes, groups, factor int) {
	few, many := costsOf(t, processes, groups), costsOf(t, processes, factor*groups)
	linear := 1.5 * float64(factor)
	for _, c := range []struct {
		what      string
		few, many uint64
		factor    float64
	}{
		{"memory", few.heap, many.heap, linear},
		{"time of a repair", uint64(few.repair.time), uint64(many.repair.time), linear},
		{"messages of a repair", few.repair.messages, many.repair.messages, linear},
		{"work of a repair", few.repair.allocations, many.repair.allocations, linear},
		{"messages while idle", few.idle.messages, many.idle.messages, 1.1},
		{"work while idle", few.idle.allocations, many.idle.allocations, 1.2},
	} {
		require.LessOrEqual(t, float64(c.many), c.factor*float64(c.few), c.what)
	}
	require.Zero(t, few.idle.rounds+many.idle.rounds, "an idle cluster is not surveyed")
}

func TestCostsGrowWithTheGroups(t *testing.T) {
	slow.Test(t)
	testScale(t, 4, 8, 4)
}

func TestLongCostsGrowWithTheGroups(t *testing.T) {
	onlyLong(t)
	if *large {
		testScale(t, 12, 200, 10)
	} else {
		testScale(t, 12, 50, 5)
	}
}
