package speed

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

const (
	ms       = time.Millisecond
	patience = 5 * time.Second
)

// second is what a member does in one second.
type second struct {
	machine, disk Work
	trip          time.Duration
}

var healthy = second{Work{Busy: ms, Count: 100}, Work{Busy: 100 * ms, Count: 100}, ms}

// run lets two members repeat their seconds.
func run(own, other *Own, seconds int, a, b second) {
	step := func(o, peer *Own, s second) {
		add := func(x, y Work) Work {
			y.Busy, y.Count, y.Bytes = x.Busy+y.Busy, x.Count+y.Count, x.Bytes+y.Bytes
			y.Batches, y.Batched, y.Blocked = x.Batches+y.Batches, x.Batched+y.Batched, x.Blocked+y.Blocked
			return y
		}
		r := Reading{Machine: add(o.Last.Machine, s.machine), Disk: add(o.Last.Disk, s.disk), RoundTrip: RoundTrip{Took: s.trip}}
		r.Applied = raft.Index(r.Machine.Count)
		o.Measure(o.At+time.Second, patience, r, []*message.Speed{&peer.Speed})
	}
	for range seconds {
		step(own, other, a)
		step(other, own, b)
	}
}

func TestWhatCountsAsSlow(t *testing.T) {
	machine := func(busy time.Duration, n uint64) second { return second{machine: Work{Busy: busy, Count: n}} }
	stalling := func(between time.Duration) second {
		return second{machine: Work{Busy: 600 * ms, Count: 20, BetweenStalls: Batch{between, 1}}}
	}
	// database applies 1,000 entries, in batches of which each takes the given time.
	database := func(batches uint64, each time.Duration, fixedShare float32) second {
		return second{machine: Work{Busy: time.Duration(batches) * each, Count: 1000, Batches: batches, Batched: 1000, FixedShare: fixedShare}}
	}
	disk := func(n, bytes uint64) second { return second{disk: Work{Busy: time.Second, Count: n, Bytes: bytes}} }
	for _, c := range []struct {
		name       string
		own, other second
		slow       bool
	}{
		{"slow links", second{trip: 30 * ms}, healthy, true},
		{"links that nobody notices", second{trip: 10 * ms}, healthy, false},
		{"queues after a surge of load", second{machine: Work{Count: 50_000}, trip: 30 * ms}, healthy, false},
		{"a saturated state machine", machine(time.Second, 2000), machine(100*ms, 2000), true},
		{"the same behind queries", second{machine: Work{Busy: time.Second, Count: 2000, Blocked: 850 * ms}}, machine(100*ms, 2000), false},
		{"beside queries that take no lock", machine(600*ms, 60), second{machine: Work{Busy: 600 * ms, Count: 60, Blocked: 550 * ms}}, false},
		{"slow commits of batches", database(20, 50*ms, 0), database(450, 2*ms, 0.95), true},
		{"a few large batches that wait for a core", database(10, 10*ms, 0), database(10, ms/10, 0), false},
		{"a few large batches with slow commits", database(10, 30*ms, 0), database(10, 2*ms, 0.95), true},
		{"larger batches on an equal machine", database(20, 50*ms, 0), database(450, 2*ms, 0), false},
		{"smaller batches on an equal machine", database(450, 2*ms, 0.95), database(20, 2*ms, 0.95), false},
		{"stalls between quick entries", stalling(ms / 10), machine(2*ms, 20), false},
		{"stalls between slow entries", stalling(ms), machine(2*ms, 20), true},
		{"rare commands that are costly everywhere, and slow here", stalling(ms / 100), machine(20*ms, 20), true},
		{"the same with time to spare", machine(100*ms, 200), machine(10*ms, 200), false},
		{"the cost of waking callers", machine(900*ms, 200_000), machine(20*ms, 200_000), false},
		{"costly commands beside a voter that hangs", machine(time.Second, 10), second{}, false},
		{"slow syncs under full load", disk(10, 3<<20), disk(1000, 3<<20), true},
		{"equal disks with unequal batches", disk(2, 100<<20), disk(100, 100<<20), false},
	} {
		var own, other Own
		run(&own, &other, 5, healthy, healthy)
		run(&own, &other, 20, c.own, c.other)
		require.Equal(t, c.slow, IsSlow(&own.Speed), c.name)
	}
}

func TestUnfinishedWriteCountsOnlyAfterASlowOne(t *testing.T) {
	for previous, want := range map[second]bool{healthy: false, {disk: Work{Busy: time.Second, Count: 2}}: true} {
		var own, other Own
		run(&own, &other, 5, healthy, healthy)
		run(&own, &other, 1, previous, healthy)
		r := own.Last
		r.Writing = true
		for range 4 {
			require.False(t, IsSlow(&own.Speed))
			own.Measure(own.At+time.Second, patience, r, []*message.Speed{&other.Speed})
		}
		require.Equal(t, want, IsSlow(&own.Speed))
	}
}

func TestMemberThatIsAsBusyAsTheFastestIsSlowOnlyIfItFallsBehind(t *testing.T) {
	best := &message.Figure{Cost: 20 * ms, Delay: 20 * ms, Busy: time.Second, Index: 1000}
	for index, want := range map[raft.Index]evidence{1010: unclear, 990: unclear, 800: slow} {
		own := &message.Figure{Cost: 200 * ms, Delay: 200 * ms, Busy: time.Second, Index: index}
		require.Equal(t, want, compare(Machine, own, best, false), "at index %d", index)
	}
}

func TestSnapshotsExcuseOnlySlownessThatBeginsWithThem(t *testing.T) {
	// Each character is a second: s if the member saves a snapshot, and a dot otherwise.
	isSlowAfter := func(seconds string) bool {
		var own, other Own
		run(&own, &other, 5, healthy, healthy)
		own.trips = [...]RoundTrip{{Took: 100 * ms}, {Took: 100 * ms}, {Took: 100 * ms}}
		for _, s := range seconds {
			r := own.Last
			r.RoundTrip.Took, r.Excused = 100*ms, s == 's'
			own.Measure(own.At+time.Second, patience, r, []*message.Speed{&other.Speed})
		}
		return IsSlow(&own.Speed)
	}
	require.False(t, isSlowAfter("ssssssssssss.."))
	require.False(t, isSlowAfter(".ssssssssssss"), "one spike before the snapshot")
	require.True(t, isSlowAfter("..sss"))
	require.True(t, isSlowAfter(".ssssssssssss..sss"), "the pauses between snapshots add up")
}

func TestWeakerMachineRecovers(t *testing.T) {
	var own, other Own
	run(&own, &other, 10, second{Work{Busy: time.Second, Count: 10}, Work{Busy: time.Second, Count: 10}, ms}, healthy)
	require.True(t, own.Speed[Machine].Slow && own.Speed[Disk].Slow)
	run(&own, &other, 16, second{Work{Busy: 10 * ms, Count: 100}, Work{Busy: 250 * ms, Count: 100}, ms}, healthy)
	require.False(t, IsSlow(&own.Speed))
}

func TestEachRelapseDoublesTheRecovery(t *testing.T) {
	var own, other Own
	run(&own, &other, 5, healthy, healthy)
	for _, seconds := range []int{15, 30, 60} {
		run(&own, &other, 10, second{trip: 100 * ms}, healthy)
		run(&own, &other, seconds-1, healthy, healthy)
		require.True(t, IsSlow(&own.Speed))
		run(&own, &other, 2, healthy, healthy)
		require.False(t, IsSlow(&own.Speed))
	}
}

func TestTrialsCountAsBusyTime(t *testing.T) {
	own := &message.Figure{Cost: 2 * ms, Delay: 2 * ms, Busy: 400 * ms}
	best := &message.Figure{Cost: ms / 5, Delay: ms / 5, Busy: 40 * ms}
	require.Equal(t, unclear, compare(Machine, own, best, false))
	require.Equal(t, slow, compare(Machine, own, best, true))
}

// The load grows by a fiftieth each second, until the round trips become slow.
func TestGradualLoadIsToldByTheUseOfTheProcessor(t *testing.T) {
	for _, c := range []struct {
		name        string
		cores, rate float64
		wait        time.Duration
		slow        bool
	}{
		{"the load saturates the cores", 3.8, 1, 0, false},
		{"the load saturates cores that are shared", 1.5, 1, 10 * ms, false},
		{"costlier commands saturate cores that are shared", 1.5, 0.4, 10 * ms, false},
		{"a neighbor takes the cores", 0.4, 1, 10 * ms, true},
		{"a neighbor takes most of the process's share", 0.9, 1, 10 * ms, true},
		{"the cores have become slower", 3.8, 0.25, 10 * ms, true},
		{"the links have become slower", 2, 1, ms, true},
	} {
		var own Own
		r, load := Reading{Processor: ProcessorUse{Cores: 4}}, 5000.0
		step := func(cores, load float64, trip time.Duration) {
			r.Processor.Waits, r.Processor.Waited = r.Processor.Waits+10, r.Processor.Waited+10*c.wait
			r.Processor.Time += time.Duration(cores * float64(time.Second))
			r.Applied, r.RoundTrip.Took = r.Applied+raft.Index(load), trip
			own.Measure(own.At+time.Second, patience, r, []*message.Speed{{Links: {Delay: ms, Cost: ms}}})
		}
		for range 100 {
			load *= 1.02
			step(2, load, ms)
		}
		for range 60 {
			step(c.cores, c.rate*load, 40*ms)
		}
		require.Equal(t, c.slow, IsSlow(&own.Speed), c.name)
	}
}

func TestSaturationHidesNoGradualStarvation(t *testing.T) {
	var c capacity
	saturated := func(cores float64) bool {
		use := ProcessorUse{Time: time.Duration(cores * float64(time.Second)), Cores: 2, Waits: 1, Waited: 10 * ms}
		return c.saturated(ProcessorUse{}, use, time.Second, 40*ms, ms, 5000)
	}
	require.False(t, saturated(0.1), "it was starved before the load came")
	cores := 1.4
	for saturated(cores) {
		cores *= 0.999
	}
	require.InDelta(t, 0.7, cores, 0.05)
}
