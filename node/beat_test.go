package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/operate/health"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// sleepers is three Hosts in virtual time, whose groups have fallen asleep.
type sleepers struct {
	t       *testing.T
	network *transport.Network
	peers   []raft.Peer
	groups  []raft.GroupID
	hosts   [3]*Host
	disks   [3]*vfs.Mem
	taps    [3]*beatTap
	cost    time.Duration
}

// beatTap counts the messages of groups, and can fail in ways that spare the beat.
type beatTap struct {
	transport.Transport
	cost         time.Duration // of a message, for the shard that sends it
	sent         atomic.Int64
	hung, noBulk atomic.Bool
}

func (b *beatTap) Send(addr string, msgs []raft.Message) {
	if msgs[0].Group != liveness.Group {
		for b.sent.Add(int64(len(msgs))); b.hung.Load(); {
			time.Sleep(time.Second)
		}
		time.Sleep(time.Duration(len(msgs)) * b.cost)
	}
	b.Transport.Send(addr, slices.DeleteFunc(slices.Clone(msgs), func(m raft.Message) bool {
		return m.Body.Bulk() && b.noBulk.Load()
	}))
}

// forgetsCommands is a state machine for tests that take no snapshot.
type forgetsCommands struct{ fsm.StateMachine }

func (forgetsCommands) Apply(raft.Entry) any { return nil }

func withSleepers(t *testing.T, test func(t *testing.T, s *sleepers)) {
	synctest.Test(t, func(t *testing.T) {
		s := &sleepers{t: t, network: transport.NewNetwork(1)}
		for i := range 18 {
			s.groups = append(s.groups, raft.GroupID(fmt.Sprint("g", i)))
		}
		for _, id := range []string{"a", "b", "c"} {
			s.peers = append(s.peers, raft.Peer{ID: raft.PeerID(id), Addr: id + ":1"})
		}
		for i := range s.hosts {
			s.disks[i] = vfs.NewMem(rand.New(rand.NewPCG(1, 1)))
			s.start(i)
			defer s.kill(i)
		}
		s.requireSound()
		test(t, s)
	})
}

func (s *sleepers) start(i int) {
	s.taps[i] = &beatTap{Transport: s.network.Transport(s.peers[i].Addr), cost: s.cost}
	h, err := openHost(HostOptions{
		ID: s.peers[i].ID, Dir: "data", Transport: s.taps[i], Logger: slog.New(slog.DiscardHandler),
	}, s.disks[i], logmanager.SegmentOptions{})
	require.NoError(s.t, err)
	s.hosts[i] = h
	for _, g := range s.groups {
		_, err := h.Start(Options{
			Group: g, Peers: s.peers, Bootstrap: BootstrapIfEmpty, StateMachine: forgetsCommands{},
		})
		require.NoError(s.t, err)
	}
}

// kill ends a Host without a handover.
func (s *sleepers) kill(i int) {
	s.taps[i].hung.Store(false)
	require.NoError(s.t, s.taps[i].Close())
	s.hosts[i].runtime.End(nil)
	<-s.hosts[i].runtime.Closed()
}

func (s *sleepers) leaders(hosts ...int) (list []*Node) {
	for _, i := range hosts {
		for n := range s.hosts[i].Groups() {
			if n.Status().Role == Leader {
				list = append(list, n)
			}
		}
	}
	return list
}

// requireSleep checks that the groups of some Hosts sleep, and that a look does not wake them.
func (s *sleepers) requireSleep(hosts ...int) {
	s.t.Helper()
	for _, i := range hosts {
		s.taps[i].sent.Store(0)
		for n := range s.hosts[i].Groups() {
			require.True(s.t, n.Status().Sleeping, "%v: %v", n.Status(), n.Health())
		}
	}
	time.Sleep(6 * time.Second)
	for _, i := range hosts {
		require.Zero(s.t, s.taps[i].sent.Load())
	}
}

// requireSound checks that all groups are soon led, asleep and healthy.
func (s *sleepers) requireSound() {
	s.t.Helper()
	time.Sleep(8 * time.Second)
	s.requireSleep(0, 1, 2)
	require.Len(s.t, s.leaders(0, 1, 2), len(s.groups))
	for _, h := range s.hosts {
		for n := range h.Groups() {
			v := n.Health()
			require.True(s.t, v.OK() && (!v.Leads || v.Spare == 1), "%v: %+v", n.Status(), v)
		}
	}
}

func (s *sleepers) requireFinding(n *Node, id raft.PeerID, kind string) {
	s.t.Helper()
	require.True(s.t, slices.ContainsFunc(n.Health().Problems, func(f Finding) bool {
		return f.Member == id && f.Kind == kind
	}), "%v: %+v", n.Status(), n.Health())
}

// write applies a command in each group, all within a time.
func (s *sleepers) write(host int, within time.Duration) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), within)
	defer cancel()
	for n := range s.hosts[host].Groups() {
		_, err := n.Apply(ctx, []byte("x"))
		require.NoError(s.t, err)
	}
}

func TestSleepingGroupsGetNoTurnsAndWakeAtOnce(t *testing.T) {
	withSleepers(t, func(t *testing.T, s *sleepers) {
		served := s.hosts[0].runtime.Engine().Stats().Served
		s.requireSound()
		require.Equal(t, served, s.hosts[0].runtime.Engine().Stats().Served)
		for n := range s.hosts[0].Groups() {
			if status := n.Status(); status.Role == Follower {
				require.WithinDuration(t, time.Now(), status.LeaderContact, time.Second)
			}
		}
		s.write(0, 90*time.Millisecond)
		s.requireSound()
	})
}

func TestJanitorLeavesSleepingGroupsAlone(t *testing.T) {
	withSleepers(t, func(t *testing.T, s *sleepers) {
		s.write(0, time.Second)
		time.Sleep(8 * time.Second)
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			for _, h := range s.hosts {
				require.False(t, h.runtime.Dirty())
			}
		}
		s.kill(0)
		time.Sleep(2 * time.Second)
		synctest.Wait() // a round that is due just now clears the flag for a moment
		require.True(t, s.hosts[1].runtime.Dirty(), "its groups miss a voter")
	})
}

func TestSleepingGroupsOutliveTheirLeadersProcess(t *testing.T) {
	withSleepers(t, func(t *testing.T, s *sleepers) {
		b, c := len(s.leaders(1)), len(s.leaders(2))
		s.kill(0)
		time.Sleep(500 * time.Millisecond)
		s.write(1, 90*time.Millisecond)
		require.Greater(t, len(s.leaders(1)), b)
		require.Greater(t, len(s.leaders(2)), c)

		time.Sleep(3 * time.Second)
		s.requireSleep(1, 2)
		for _, n := range s.leaders(1, 2) {
			s.requireFinding(n, "a", health.Silent)
			require.Greater(t, n.Status().Peers[0].LastHeard, 8*time.Second)
		}
		s.start(0)
		s.requireSound()
	})
}

func TestSleepingGroupNoticesAFailedMember(t *testing.T) {
	withSleepers(t, func(t *testing.T, s *sleepers) {
		before := len(s.leaders(1, 2))
		s.leaders(0)[0].replica.End(raft.ErrCorrupt)
		leader := s.leaders(1)[0]
		require.NoError(t, s.hosts[0].Remove(t.Context(), leader.opts.Group))
		time.Sleep(6 * time.Second)
		require.Len(t, s.leaders(1, 2), before+1)
		s.requireFinding(leader, "a", health.Silent)
	})
}

func TestSleepingGroupsLeaveAHostWhoseShardHangs(t *testing.T) {
	withSleepers(t, func(t *testing.T, s *sleepers) {
		stuck := s.leaders(0)
		s.taps[0].hung.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		_, err := stuck[0].Read(ctx)
		require.Error(t, err)

		s.requireFinding(stuck[1], "a", health.Stalled)
		require.Len(t, s.leaders(1, 2), len(s.groups))
		for _, n := range s.leaders(1, 2) {
			s.requireFinding(n, "a", health.Stalled)
		}
		s.taps[0].hung.Store(false)
		s.requireSound()
	})
}

func TestSleepingGroupsReportAStreamThatCarriesNoEntries(t *testing.T) {
	withSleepers(t, func(t *testing.T, s *sleepers) {
		s.taps[0].noBulk.Store(true)
		time.Sleep(4 * time.Second)
		s.requireSleep(0, 1, 2)
		s.requireFinding(s.leaders(0)[0], "b", health.Unreachable)
		s.requireFinding(s.leaders(1)[0], "a", health.Unreachable)
		s.taps[0].noBulk.Store(false)
		s.requireSound()
	})
}

func TestSleepingGroupsKeepTheirLeadersWhileAMajorityHearsThem(t *testing.T) {
	withSleepers(t, func(t *testing.T, s *sleepers) {
		before := s.leaders(0, 1, 2)
		s.network.SetLink("a:1", "b:1", transport.Link{Cut: true})
		time.Sleep(6 * time.Second)
		s.write(2, 90*time.Millisecond)
		s.network.SetLink("a:1", "b:1", transport.Link{})
		s.requireSound()
		require.True(t, slices.Equal(before, s.leaders(0, 1, 2)))
	})
}

// A message costs as much as it would among 10,000 groups, so queues are longer than timeouts.
func TestOverloadedHostsElectAboutOnceAndFallAsleep(t *testing.T) {
	slow.Test(t)
	withSleepers(t, func(t *testing.T, s *sleepers) {
		terms := func() (sum int) {
			for n := range s.hosts[0].Groups() {
				sum += int(n.Status().Term)
			}
			return sum
		}
		before := terms()
		for i := range s.hosts {
			s.kill(i)
		}
		s.cost = 30 * time.Millisecond
		for i := range s.hosts {
			s.start(i)
		}
		time.Sleep(40 * time.Second)
		s.requireSound()
		require.Less(t, terms()-before, len(s.groups)*3/2)
	})
}
