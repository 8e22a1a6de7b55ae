package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// weightless is a state machine without state, so that only the library's memory is measured.
type weightless struct{ gate chan struct{} }

func (w weightless) Apply(raft.Entry) any {
	if w.gate != nil {
		<-w.gate
	}
	return nil
}
func (weightless) Snapshot() (fsm.Saver, error)     { return fsm.Bytes(nil), nil }
func (weightless) Restore(fsm.SnapshotReader) error { return nil }

// scales are three Hosts whose members are weighed.
type scales struct {
	testing.TB
	network *transport.Network
	hosts   []*Host
	peers   []raft.Peer
	groups  int
}

func newScales(t testing.TB) *scales {
	s := &scales{TB: t, network: transport.NewNetwork(1)}
	for _, id := range []raft.PeerID{"a", "b", "c"} {
		link := s.network.Transport(string(id) + ":1")
		h, err := NewHost(HostOptions{
			ID: id, Dir: t.TempDir(), Transport: link, Logger: slog.New(slog.DiscardHandler),
		})
		require.NoError(t, err)
		t.Cleanup(func() {
			assert.NoError(t, h.Stop(context.Background()))
			assert.NoError(t, link.Close())
			assert.Zero(t, h.runtime.CacheBudget().Used())
		})
		s.hosts, s.peers = append(s.hosts, h), append(s.peers, raft.Peer{ID: id, Addr: link.Addr()})
	}
	return s
}

// start starts further groups, and returns their members when all are led. The state machines on
// the last Host wait for the gate, if there is one.
func (s *scales) start(groups int, gate chan struct{}) (members []*Node) {
	for range groups {
		s.groups++
		for i, m := range []weightless{{}, {}, {gate}} {
			n, err := s.hosts[i].Start(Options{
				Group: raft.GroupID(fmt.Sprint("g", s.groups)), Peers: s.peers, StateMachine: m,
				Bootstrap: BootstrapIfEmpty,
			})
			require.NoError(s, err)
			members = append(members, n)
		}
	}
	s.use(members, 0, 0)
	return members
}

// use gives each member a burst of commands, and then a read.
func (s *scales) use(members []*Node, commands, size int) {
	var pending sync.WaitGroup
	command := make([]byte, size)
	for _, n := range members {
		pending.Add(commands)
		for range commands {
			n.Submit(command, func(_ Result, err error) {
				assert.NoError(s, err)
				pending.Done()
			})
		}
		pending.Wait()
		_, err := n.Read(s.Context())
		require.NoError(s, err)
	}
}

// cost is what the process holds.
type cost struct{ heap, goroutines, files int }

// idleCost returns it when the members have come to rest.
func idleCost() cost {
	<-time.After(12 * time.Second)
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	files, _ := os.ReadDir("/proc/self/fd") // Linux only
	return cost{int(m.HeapAlloc), runtime.NumGoroutine(), len(files)}
}

// weigh returns what the members of further groups add when they are idle, before and after use.
func (s *scales) weigh(groups int) (fresh, used cost) {
	const commands, size = 100, 128
	// The buffers of a Host keep the size of its largest batch, which depends on timing. Larger bursts grow them beforehand.
	s.use(s.start(8, nil), 10*commands, size)
	base := idleCost()
	added := func() cost {
		c := idleCost()
		return cost{c.heap - base.heap, c.goroutines - base.goroutines, c.files - base.files}
	}
	members := s.start(groups, nil)
	fresh = added()
	s.use(members, commands, size)
	return fresh, added()
}

func TestCostOfAnIdleMember(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const groups, members = 100, 3 * 100
		s := newScales(t)
		fresh, used := s.weigh(groups)
		t.Logf("%d bytes a member, %d after use", fresh.heap/members, used.heap/members)
		require.Less(t, used.heap/members, 32<<10, "the bound of docs/internals/HOSTS.md, with a share of the Hosts' buffers")
		require.Less(t, used.goroutines, groups/2, "the process has others")
		require.Less(t, used.files, groups/2, "the logs may have grown")
		for _, h := range s.hosts {
			folders, err := os.ReadDir(filepath.Join(h.opts.Dir, "groups"))
			require.NoError(t, err)
			require.Empty(t, folders)
			require.Zero(t, h.runtime.CacheBudget().Used())
		}
	})
}

func TestStuckStateMachinesKeepToTheBudget(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		const groups, budget, size, commands = 4, 256 << 10, 64 << 10, 32
		s, gate := newScales(t), make(chan struct{})
		open := sync.OnceFunc(func() { close(gate) })
		defer open()
		*s.hosts[2].runtime.CacheBudget() = *engine.NewBudget(budget)
		s.use(s.start(1, nil), 1, size) // for the buffers of the Hosts
		members := s.start(groups, gate)
		before := idleCost()
		for i := 0; i < len(members); i += 3 {
			for range commands {
				s.use(members[i:i+1], 1, size)
			}
		}
		require.Less(t, idleCost().heap-before.heap, groups*commands*size/2)

		open()
		<-time.After(5 * time.Second) // a stuck leader may have stepped down
		s.use(members, 1, 1)          // they catch up from the disk
	})
}

// BenchmarkIdleMember reports the heap that one member of 1,000 groups keeps.
func BenchmarkIdleMember(b *testing.B) {
	const groups = 1000
	for b.Loop() {
		fresh, used := newScales(b).weigh(groups)
		b.ReportMetric(float64(fresh.heap)/(3*groups), "B/fresh-replica")
		b.ReportMetric(float64(used.heap)/(3*groups), "B/used-replica")
	}
}

// BenchmarkBusyGroups measures a command on three Hosts, while each of 1,000 groups has one at a
// time.
func BenchmarkBusyGroups(b *testing.B) {
	members, command := newScales(b).start(1000, nil), make([]byte, 128)
	free := make(chan *Node, len(members))
	for _, n := range members {
		if n.Status().Role == Leader {
			free <- n
		}
	}
	leaders := len(free)
	b.ReportAllocs()
	for b.Loop() {
		n := <-free
		n.Submit(command, func(_ Result, err error) {
			assert.NoError(b, err)
			free <- n
		})
	}
	for range leaders {
		<-free
	}
}
