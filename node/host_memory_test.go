package node

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/engine"
	"github.com/jraft-go/jraft/internal/test/bubble"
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
	bubble.Test(t, func(t *testing.T) {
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
	bubble.Test(t, func(t *testing.T) {
		s, gate := newScales(t), make(chan struct{})
		defer close(gate)
		*s.hosts[2].runtime.CacheBudget() = *engine.NewBudget(smallBudget)
		catchUp := func(members []*Node) {
			s.network.Partition([]string{"a:1", "b:1"}, []string{"c:1"})
			<-time.After(10 * time.Second)
			s.use(firstOfEach(members), 40, stuckCommand)
			s.network.Heal()
		}
		catchUp(s.start(stuckGroups, nil)) // for the buffers of the Hosts
		<-time.After(10 * time.Second)
		members := s.start(stuckGroups, gate)
		before := idleCost()
		catchUp(members)
		require.Less(t, idleCost().heap-before.heap, stuckBound)
	})
}
