//go:build unix

package node

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var (
	meteredGroups = flag.Int("groups", 10, "how many groups TestCostOfAWrite runs")
	meterStatuses = flag.Bool("statuses", true,
		"TestCostOfAWrite counts statuses; turn it off to take a profile")
)

// TestCostOfAWrite counts the work that three Hosts do together. It runs in virtual time and in
// memory, so only the CPU time depends on the machine and its load. To see the figures:
//
//	go test ./node -run 'TestCostOfAWrite$' -v -groups 200
func TestCostOfAWrite(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		m, half := newMeter(t), *meteredGroups/2
		statuses := statusesPer(half, func() { m.start(half) })
		m.idle = m.measure(func() { time.Sleep(settleTime) }) // only now do the Hosts exchange beats
		start := m.per(half, func() { m.start(half) })
		start.statuses = statuses
		m.started.Store(true)
		busy := m.loadCost(time.Second)
		light := m.loadCost(20 * time.Second)

		t.Logf("%d groups of three, less what idle Hosts cost", len(m.leaders))
		t.Logf("%-30s %7s %8s %8s %7s %8s %7s", "", "turns", "messages", "statuses", "allocs",
			"bytes", "CPU us")
		t.Logf("%-30s %v", "a group's start, until it rests", start)
		t.Logf("%-30s %v", "a write, one a second", busy)
		t.Logf("%-30s %v", "a write, one in 20 seconds", light)

		if *meterStatuses {
			assert.NotZero(t, start.statuses, "statusesPer has lost track of them")
			assert.Less(t, max(busy.statuses, light.statuses), 1.0)
		}
		assert.False(t, busy.statuses+light.statuses > 0, "nobody asks for a status")
		assert.Less(t, start.turns, 70.0)
		assert.Less(t, busy.turns, 12.0)
		assert.Less(t, busy.messages, 9.5)
		assert.Less(t, light.turns, 15.0)
		assert.Less(t, light.messages, 13.0)
	})
}

// settleTime is longer than a group takes to go to sleep, and to free its buffers.
const settleTime = 12 * time.Second

// expense is an amount of work.
type expense struct {
	turns, messages, statuses, allocs, bytes, cpuMicros, seconds float64
}

// plus returns e + times * other.
func (e expense) plus(times float64, other expense) expense {
	return expense{
		e.turns + times*other.turns, e.messages + times*other.messages,
		e.statuses + times*other.statuses, e.allocs + times*other.allocs, e.bytes + times*other.bytes,
		e.cpuMicros + times*other.cpuMicros, e.seconds + times*other.seconds,
	}
}

func (e expense) String() string {
	return fmt.Sprintf("%7.1f %8.1f %8.1f %7.0f %8.0f %7.0f",
		e.turns, e.messages, e.statuses, e.allocs, e.bytes, e.cpuMicros)
}

// meter is three Hosts whose work is counted. A message takes 0.5 ms, and a sync 1 ms.
type meter struct {
	*testing.T
	network *transport.Network
	hosts   []*Host
	peers   []raft.Peer
	leaders []*Node
	idle    expense // of the Hosts while all groups sleep
	started atomic.Bool
}

func newMeter(t *testing.T) *meter {
	m := &meter{T: t, network: transport.NewNetwork(1)}
	for _, id := range []raft.PeerID{"a", "b", "c"} {
		m.peers = append(m.peers, raft.Peer{ID: id, Addr: string(id) + ":1"})
	}
	const delay = 500 * time.Microsecond
	for _, p := range m.peers {
		for _, to := range m.peers {
			m.network.SetLink(p.Addr, to.Addr, transport.Link{DelayMin: delay, DelayMax: delay})
		}
		link := m.network.Transport(p.Addr)
		h, err := openHost(HostOptions{
			ID: p.ID, Dir: "data", Transport: link, Logger: slog.New(slog.DiscardHandler),
			MaxGroups: 1 << 16,
		}, meteredDisk{emptyDisk(), &m.started}, logmanager.SegmentOptions{})
		require.NoError(t, err)
		t.Cleanup(func() {
			assert.NoError(t, h.Stop(context.Background()))
			assert.NoError(t, link.Close())
		})
		m.hosts = append(m.hosts, h)
	}
	return m
}

// start starts further groups, lets them come to rest, and finds their leaders.
func (m *meter) start(groups int) {
	var members []*Node
	before := len(m.leaders)
	for g := before; g < before+groups; g++ {
		for _, h := range m.hosts {
			n, err := h.Start(Options{
				Group: raft.GroupID(fmt.Sprint("g", g)), Peers: m.peers, StateMachine: weightless{},
				Bootstrap: BootstrapIfEmpty,
			})
			require.NoError(m, err)
			members = append(members, n)
		}
	}
	time.Sleep(settleTime)
	for _, n := range members {
		if n.replica.View().Leader.ID == n.opts.ID {
			m.leaders = append(m.leaders, n)
		}
	}
	require.Len(m, m.leaders, before+groups)
}

// loadCost returns the cost of a write while each group gets one in every period, at a random time.
// It includes the work that follows the last write, until the groups rest again.
func (m *meter) loadCost(period time.Duration) expense {
	rounds := int(max(settleTime/period, 1))
	load := func() {
		m.write(rounds, period)
		time.Sleep(settleTime)
	}
	cost := m.per(rounds*len(m.leaders), load)
	cost.statuses = statusesPer(rounds*len(m.leaders), load)
	return cost
}

// write gives each group one command in each of some periods. No two come at the same time.
func (m *meter) write(rounds int, period time.Duration) {
	var pending sync.WaitGroup
	done := func(_ Result, err error) {
		if err != nil {
			m.Error(err)
		}
		pending.Done()
	}
	command, random := make([]byte, 128), rand.New(rand.NewPCG(1, 1))
	for range rounds {
		for _, g := range random.Perm(len(m.leaders)) {
			pending.Add(1)
			m.leaders[g].Submit(command, done)
			time.Sleep(period / time.Duration(len(m.leaders)))
		}
	}
	pending.Wait()
}

// per returns what f costs beyond the work of idle Hosts, divided by n.
func (m *meter) per(n int, f func()) expense {
	e := m.measure(f)
	return expense{}.plus(1/float64(n), e.plus(-e.seconds/m.idle.seconds, m.idle))
}

func (m *meter) measure(f func()) expense {
	before := m.total()
	f()
	return m.total().plus(-1, before)
}

// total returns all work so far, without the statuses.
func (m *meter) total() expense {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	var usage syscall.Rusage
	require.NoError(m, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	e := expense{
		messages: float64(m.network.Stats().Sent),
		allocs:   float64(memory.Mallocs), bytes: float64(memory.TotalAlloc),
		cpuMicros: float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e3,
		seconds:   float64(time.Now().UnixMicro()) / 1e6,
	}
	for _, h := range m.hosts {
		e.turns += float64(h.runtime.Engine().Stats().Served)
	}
	return e
}

// statusesPer returns how many statuses are built while f runs, divided by n. Each one needs the
// facts of a member, so it finds them in a profile of all allocations. That makes f much slower.
func statusesPer(n int, f func()) float64 {
	if !*meterStatuses {
		f()
		return math.NaN()
	}
	before := factsAllocated()
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = 1
	f()
	most := int64(0)
	for size, objects := range factsAllocated() {
		most = max(most, objects-before[size])
	}
	return float64(most) / float64(n)
}

// factsAllocated returns how many objects of each size Member.Facts itself has allocated.
func factsAllocated() map[int64]int64 {
	runtime.GC() // publishes the profile
	n, _ := runtime.MemProfile(nil, true)
	records := make([]runtime.MemProfileRecord, n+1000)
	n, _ = runtime.MemProfile(records, true)
	objects := map[int64]int64{}
	for _, r := range records[:n] {
		frames := runtime.CallersFrames(r.Stack())
		frame, more := frames.Next()
		for more && strings.HasPrefix(frame.Function, "runtime.") {
			frame, more = frames.Next()
		}
		if r.AllocObjects > 0 && strings.HasSuffix(frame.Function, "member.(*Member[...]).Facts") {
			objects[r.AllocBytes/r.AllocObjects] += r.AllocObjects
		}
	}
	return objects
}

// meteredDisk takes time to sync. Once the groups have started it drops what is written, so that
// its own work does not count.
type meteredDisk struct {
	vfs.FS
	drops *atomic.Bool
}

func (d meteredDisk) Create(name string) (vfs.File, error) {
	f, err := d.FS.Create(name)
	return meteredFile{f, d.drops}, err
}

func (d meteredDisk) Open(name string) (vfs.File, error) {
	f, err := d.FS.Open(name)
	return meteredFile{f, d.drops}, err
}

type meteredFile struct {
	vfs.File
	drops *atomic.Bool
}

func (f meteredFile) WriteAt(p []byte, at int64) (int, error) {
	if f.drops.Load() {
		return len(p), nil
	}
	return f.File.WriteAt(p, at)
}

func (meteredFile) SyncData() error {
	time.Sleep(time.Millisecond)
	return nil
}
