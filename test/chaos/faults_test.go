//go:build unix

package chaos

import (
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// fault does harm to a host, or around it, and returns what ends the harm.
type fault struct {
	name  string
	begin func(g *group, h *host) (end func())
}

var networkFaults = []fault{
	{"isolation", func(g *group, h *host) func() { return g.partition(h) }},
	{"partition with a neighbor", func(g *group, h *host) func() { return g.partition(h, g.next(h)) }},
	{"nothing leaves", func(g *group, h *host) func() {
		g.net.Hold(h.name, netproxy.Any)
		return g.net.Heal
	}},
	{"nothing arrives", func(g *group, h *host) func() {
		g.net.Hold(netproxy.Any, h.name)
		return g.net.Heal
	}},
	{"half of the connections lost", func(g *group, h *host) func() {
		for i, c := range g.net.Conns(h.name, netproxy.Any) {
			if i%2 == 0 {
				c.Hold(h.name)
			}
		}
		return g.net.Heal
	}},
	{"resets", func(g *group, h *host) func() {
		g.net.Reset(h.name)
		return func() { g.net.Reset(netproxy.Any) }
	}},
	{"delay", func(g *group, h *host) func() {
		g.net.SetDelay(h.name, netproxy.Any, 75*time.Millisecond)
		return func() { g.net.SetDelay(h.name, netproxy.Any, 0) }
	}},
	{"thin uplink", func(g *group, h *host) func() {
		g.net.SetUplink(h.name, 100<<10)
		return func() { g.net.SetUplink(h.name, 0) }
	}},
}

var memberFaults = []fault{
	{"no other fault", func(*group, *host) func() { return func() {} }},
	{"kill -9", func(g *group, h *host) func() {
		h = g.mortal(h)
		h.kill()
		return h.start
	}},
	{"kill -9 of a majority", func(g *group, _ *host) func() {
		for _, h := range g.hosts[1:] {
			h.kill()
		}
		return func() {
			for _, h := range g.hosts[1:] {
				h.start()
			}
		}
	}},
	{"lost volume", func(g *group, h *host) func() {
		h = g.mortal(h)
		h.kill()
		require.NoError(g.t, os.RemoveAll(h.settings.Dir))
		return h.start
	}},
	{"pause", func(_ *group, h *host) func() {
		h.freeze()
		return h.thaw
	}},
	{"removal", func(g *group, h *host) func() { return g.takeVote(h) }},
	{"demotion", func(g *group, h *host) func() { return g.takeVote(h, h.settings.Self) }},
	{"transfer", func(g *group, h *host) func() {
		return g.request(h, "Transfer", g.next(h).settings.Self.ID)
	}},
}

// tuning gives a member other timeouts and another snapshot policy for a while.
var tuning = fault{"tuning", func(g *group, h *host) func() {
	var former node.Tuning
	other := node.Tuning{ElectionTimeout: 2 * electionTimeout, Snapshot: node.SnapshotPolicy{Entries: 5, TrailingEntries: 1}}
	require.NoError(g.t, h.call("Tune", other, &former))
	return func() { require.NoError(g.t, h.call("Tune", former, nil)) }
}}

// largeCommands leaves a bbolt log mostly free, so that it shrinks during later faults.
var largeCommands = fault{"burst of 12 MiB", func(g *group, h *host) func() { return g.request(h, "Burst", 48) }}

// partition cuts some hosts off from the others.
func (g *group) partition(side ...*host) (heal func()) {
	for _, a := range side {
		for _, b := range g.hosts {
			if !slices.Contains(side, b) {
				g.net.Hold(a.name, b.name)
				g.net.Hold(b.name, a.name)
			}
		}
	}
	return g.net.Heal
}

// takeVote asks for a configuration in which a host is no voter. awaitRecovery gives it back.
func (g *group) takeVote(h *host, learners ...raft.Peer) (wait func()) {
	i := slices.Index(g.hosts, h)
	return g.request(g.next(h), "Replace",
		raft.Configuration{Voters: slices.Concat(g.peers[:i], g.peers[i+1:]), Learners: learners})
}

// request makes an operator's request in the background. Under a fault it may well fail.
func (g *group) request(h *host, method string, argument any) (wait func()) {
	done := make(chan error, 1)
	go func() { done <- h.call(method, argument, nil) }()
	return func() {
		if err := <-done; err != nil {
			g.t.Logf("    %v", err)
		}
	}
}

func (g *group) next(h *host) *host { return g.hosts[(slices.Index(g.hosts, h)+1)%len(g.hosts)] }

// mortal returns h, or the next host if h is the one that is never killed.
func (g *group) mortal(h *host) *host {
	if h == g.hosts[0] {
		return g.next(h)
	}
	return h
}

// victim draws a host, the leader more often than others.
func (g *group) victim() *host {
	h := g.hosts[g.rand.IntN(len(g.hosts))]
	if g.rand.IntN(3) == 0 {
		leader := h.status().Leader
		if i := slices.IndexFunc(g.peers, func(p raft.Peer) bool { return p.ID == leader }); i >= 0 {
			return g.hosts[i]
		}
	}
	return h
}

// deck deals every fault once, in random order, before it repeats any.
type deck struct {
	faults []fault
	left   []int
}

func (d *deck) deal(r *rand.Rand) fault {
	if len(d.left) == 0 {
		d.left = r.Perm(len(d.faults))
	}
	f := d.faults[d.left[0]]
	d.left = d.left[1:]
	return f
}

// round lets two faults overlap, and ends them.
func (g *group) round(network, member fault) {
	a, b := g.victim(), g.victim()
	span := 3 * electionTimeout
	if g.rand.IntN(10) == 0 {
		span = 5 * time.Second // may outlast the transport's patience with a connection
	}
	lasts := time.Duration(g.rand.Int64N(int64(span))).Round(time.Millisecond)
	g.t.Logf("%s %s at %s, %s at %s, for %v", time.Now().Format("15:04:05.000"),
		network.name, a.name, member.name, b.name, lasts)
	healMember := member.begin(g, b)
	time.Sleep(time.Duration(g.rand.IntN(20)) * time.Millisecond) // hit a change or election half way
	healNetwork := network.begin(g, a)
	time.Sleep(lasts)
	healNetwork()
	healMember()
}
