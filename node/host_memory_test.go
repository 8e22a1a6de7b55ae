package node

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// These tests scale a Host's budget for committed entries down, and weigh the heap while state machines are stuck.
const (
	smallBudget  = 1 << 20
	stuckGroups  = 24
	stuckCommand = 16 << 10
	// stuckBound allows each group its minimum, one more command, the rounding of allocations, and its idle cost.
	stuckBound = smallBudget + stuckGroups*(160<<10)
)

func TestRestartedHostKeepsToItsBudget(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		dir, link := t.TempDir(), transport.NewNetwork(1).Transport("a:1")
		defer link.Close()
		start := func(gate chan struct{}) (h *Host, members []*Node, before cost) {
			h, err := NewHost(HostOptions{ID: "a", Dir: dir, Transport: link, Logger: slog.New(slog.DiscardHandler)})
			require.NoError(t, err)
			*h.runtime.CacheBudget() = *engine.NewBudget(smallBudget)
			before = idleCost()
			for i := range stuckGroups {
				n, err := h.Start(Options{
					Group: raft.GroupID(fmt.Sprint("g", i)), Peers: []raft.Peer{{ID: "a", Addr: link.Addr()}},
					StateMachine: weightless{gate}, Bootstrap: BootstrapIfEmpty,
				})
				require.NoError(t, err)
				members = append(members, n)
			}
			return h, members, before
		}
		stop := func(h *Host) {
			assert.NoError(t, h.Stop(context.Background()))
			assert.Zero(t, h.runtime.CacheBudget().Used())
		}
		s, gate := &scales{TB: t}, make(chan struct{})
		h, members, _ := start(nil)
		s.use(members, 0, 0)
		s.use(members, 40, stuckCommand)
		stop(h)

		h, members, before := start(gate)
		defer stop(h)
		assert.Less(t, idleCost().heap-before.heap, stuckBound)
		close(gate)
		<-time.After(5 * time.Second)
		s.use(members, 1, 1)
	})
}

// firstOfEach returns the members on the first Host.
func firstOfEach(members []*Node) (first []*Node) {
	for i := 0; i < len(members); i += 3 {
		first = append(first, members[i])
	}
	return first
}

func TestHostThatCatchesUpKeepsToItsBudget(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s, gate := newScales(t), make(chan struct{})
		defer close(gate)
		*s.hosts[2].runtime.CacheBudget() = *engine.NewBudget(smallBudget)
		catchUp := func(members []*Node) {
			s.network.Partition([]string{"a:1", "b:1"}, []string{"c:1"})
			<-time.After(10 * time.Second)
			s.use(firstOfEach(members), 40, stuckCommand)
			s.network.Heal()
		}
		// The size of a log's write buffer depends on timing. The log frees a buffer above 4 MiB once its usual write is small.
		healthy := firstOfEach(s.start(1, nil))
		weigh := func() int {
			<-time.After(10 * time.Second)
			s.use(healthy, 1, 4<<20)
			for range 64 {
				s.use(healthy, 1, 1)
			}
			return idleCost().heap
		}
		members := s.start(stuckGroups, gate)
		before := weigh()
		catchUp(members)
		require.Less(t, weigh()-before, stuckBound)
	})
}

// exhaust lets the state machines of some groups get stuck on the last Host, until they have overdrawn its budget.
func (s *scales) exhaust(gate chan struct{}) (members []*Node) {
	budget := s.hosts[2].runtime.CacheBudget()
	*budget = *engine.NewBudget(smallBudget / 8)
	members = s.start(4, gate)
	for i := 2; i < len(members); i += 3 {
		for range 10 {
			members[i].Submit(make([]byte, stuckCommand), func(Result, error) {})
		}
	}
	<-time.After(time.Second)
	require.Negative(s, budget.Free())
	return members
}

// The budget adds no timer, so in virtual time a healthy group beside stuck ones applies and replicates at once.
func TestLeaderOnAnExhaustedHostServesALaggingFollower(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s, gate := newScales(t), make(chan struct{})
		defer close(gate)
		s.exhaust(gate)
		members := s.start(1, nil)
		lagging, leader := members[0], members[2]
		_, err := leader.TransferLeadership(t.Context(), "c")
		require.NoError(t, err)
		s.network.Partition([]string{"a:1"}, []string{"b:1", "c:1"})
		<-time.After(10 * time.Second)

		began := time.Now()
		s.use([]*Node{leader}, 5000, 16)
		s.use([]*Node{leader}, 3, 200<<10)
		require.Less(t, time.Since(began), 100*time.Millisecond)

		s.network.Heal()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		require.NoError(t, lagging.WaitApplied(ctx, leader.Status().Applied))
		require.Equal(t, Leader, leader.Status().Role)
	})
}

func TestStoppedGroupsReturnTheirShareOfTheBudget(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		s, gate := newScales(t), make(chan struct{})
		defer close(gate)
		for _, n := range s.exhaust(gate) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			_ = n.Stop(ctx) // a stuck state machine outlasts the deadline
			cancel()
		}
		require.Zero(t, s.hosts[2].runtime.CacheBudget().Used())
	})
}

// Small commands overdraw the budget soonest, because each is charged several times its size.
func TestShortBudgetAddsNoWaitToARestart(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		dir, link := t.TempDir(), transport.NewNetwork(1).Transport("a:1")
		defer link.Close()
		run := func(budget int64, commands int) time.Duration {
			h, err := NewHost(HostOptions{ID: "a", Dir: dir, Transport: link, Logger: slog.New(slog.DiscardHandler)})
			require.NoError(t, err)
			defer func() { assert.NoError(t, h.Stop(context.Background())) }()
			*h.runtime.CacheBudget() = *engine.NewBudget(budget)
			began := time.Now()
			var members []*Node
			for i := range 4 {
				n, err := h.Start(Options{
					Group: raft.GroupID(fmt.Sprint("g", i)), Peers: []raft.Peer{{ID: "a", Addr: link.Addr()}},
					StateMachine: weightless{}, Bootstrap: BootstrapIfEmpty,
				})
				require.NoError(t, err)
				members = append(members, n)
			}
			s := &scales{TB: t}
			s.use(members, 0, 0)
			took := time.Since(began)
			s.use(members, commands, 16)
			return took
		}
		run(1<<30, 5000)
		require.Equal(t, run(1<<30, 0), run(1, 0))
	})
}
