//go:build unix

package chaos

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// These tests show both sides of the failure detector, with default options. They depend on the
// machine, so they run only on request.
var (
	overload = flag.Duration("overload", 0, "how long TestOverloadCausesNoElection runs")
	freezes  = flag.Int("freezes", 0, "how many leaders TestFrozenLeaderIsReplaced freezes")
)

func startWithDefaults(t *testing.T) *group {
	g := startGroup(t, 3, false)
	for _, h := range g.hosts {
		h.kill()
		h.settings.Defaults = true
		h.start()
	}
	return g
}

// settledLeader waits until all members have followed one leader for some seconds.
func (g *group) settledLeader() (*host, raft.Term) {
	var first Status
	g.await(func() error {
		first = g.hosts[0].status()
		time.Sleep(5 * time.Second)
		for _, h := range g.hosts {
			if s := h.status(); s.Leader == "" || s.Leader != first.Leader || s.Term != first.Term {
				return fmt.Errorf("%s does not follow %q", h.name, first.Leader)
			}
		}
		return nil
	})
	leads := func(h *host) bool { return h.settings.Self.ID == first.Leader }
	return g.hosts[slices.IndexFunc(g.hosts, leads)], first.Term
}

// Flooded counts the calls of a flood.
type Flooded struct{ Served, Failed int64 }

// Flood keeps 2,000 callers busy for five seconds with commands of that size, and some reads.
func (m *Member) Flood(bytes int, out *Flooded) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	command := append([]byte("0 1 "), make([]byte, bytes)...)
	var callers sync.WaitGroup
	for i := range 2000 {
		callers.Go(func() {
			for ctx.Err() == nil {
				var err error
				if i%10 == 0 {
					_, err = m.node.Read(ctx)
				} else {
					_, err = m.node.Apply(ctx, command)
				}
				if err == nil {
					atomic.AddInt64(&out.Served, 1)
				} else if ctx.Err() == nil {
					atomic.AddInt64(&out.Failed, 1)
					time.Sleep(20 * time.Millisecond)
				}
			}
		})
	}
	callers.Wait()
	return m.node.Err()
}

// The load hits an idle group at once, on all members: small commands exhaust the CPU, and large
// ones the queues.
func TestOverloadCausesNoElection(t *testing.T) {
	if *overload == 0 {
		t.Skip("it needs the whole machine: run it with -overload 10m")
	}
	g := startWithDefaults(t)
	_, term := g.settledLeader()
	var all Flooded
	for round, start := 0, time.Now(); time.Since(start) < *overload; round++ {
		var floods sync.WaitGroup
		for _, h := range g.hosts {
			floods.Go(func() {
				var f Flooded
				assert.NoError(t, h.call("Flood", []int{16 << 10, 128}[round%2], &f))
				atomic.AddInt64(&all.Served, f.Served)
				atomic.AddInt64(&all.Failed, f.Failed)
			})
		}
		floods.Wait()
		for _, h := range g.hosts {
			require.Equal(t, term, h.status().Term, "an election within %v; repeat with -overload %v",
				time.Since(start), *overload)
		}
	}
	t.Logf("%d calls were served and %d refused, all in term %d", all.Served, all.Failed, term)
	require.Positive(t, all.Served)
	require.Positive(t, all.Failed, "the group was not overloaded")
}

func TestFrozenLeaderIsReplaced(t *testing.T) {
	if *freezes == 0 {
		t.Skip("it needs an idle machine: run it with -freezes 11")
	}
	g := startWithDefaults(t)
	var took []time.Duration
	for range *freezes {
		leader, term := g.settledLeader()
		time.Sleep(time.Duration(g.rand.Int64N(int64(time.Second)))) // anywhere between heartbeats
		leader.freeze()
		frozen := time.Now()
		for s := (Status{}); s.Term <= term || s.Leader == ""; s = g.next(leader).status() {
			require.Less(t, time.Since(frozen), patience, "nobody leads")
			time.Sleep(2 * time.Millisecond)
		}
		took = append(took, time.Since(frozen).Round(time.Millisecond))
		time.Sleep(3 * time.Second) // a leader that returns sooner counts as a false alarm
		leader.thaw()
	}
	slices.Sort(took)
	t.Logf("median %v of %v", took[len(took)/2], took)
	require.Less(t, took[len(took)/2], time.Second, "repeat with -freezes %d", *freezes)
}
