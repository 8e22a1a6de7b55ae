//go:build unix

package chaos

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
)

var hostedGroups = flag.Int("groups", 6, "how many groups each Host runs, at least 3")

// hostFaults adds those that hit some members of a process that lives on.
var hostFaults = slices.Concat(memberFaults, []fault{
	{"stopped members", endMembers("StopGroup")},
	{"deleted members", endMembers("RemoveGroup")},
})

func endMembers(method string) func(*group, *host) func() {
	return func(g *group, h *host) func() {
		some := g.rand.Perm(*hostedGroups)[:*hostedGroups/2]
		call := func(method string) {
			for _, i := range some {
				require.NoError(g.t, h.call(method, i, nil))
			}
		}
		call(method)
		return func() { call("StartGroup") }
	}
}

func TestLongHosts(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("it plays every fault, for -duration or longer: set JRAFT_LONG=1")
	}
	runHosts(t, len(hostFaults), *duration)
}

// runHosts lets each fault meet three kinds of groups: a busy one, sleeping ones that clients wake
// during the fault, and sleeping ones that have to recover without any call.
func runHosts(t *testing.T, fewest int, atLeast time.Duration) {
	require.GreaterOrEqual(t, *hostedGroups, 3, "-groups")
	tcp := *seed%2 == 0
	t.Logf("seed %d, tcptransport: %v", *seed, tcp)
	settings := Settings{Groups: *hostedGroups}
	if tcp {
		settings.Setup.Server = serverTCP
	}
	g := startProcesses(t, 3, settings)
	for _, h := range g.hosts {
		h.settings.Founded = true
	}
	c := startHostClients(g)
	c.awaitService()
	before := g.hosts[0].usage()

	network, member := deck{faults: networkFaults}, deck{faults: hostFaults}
	rounds := 0
	for start := time.Now(); rounds < fewest || time.Since(start) < atLeast; rounds++ {
		order := g.rand.Perm(*hostedGroups)
		c.use(order[:g.rand.IntN(2)]) // in half of the rounds, the whole process is idle
		g.awaitGroups(order[1:]...)
		wake := time.AfterFunc(time.Duration(g.rand.Int64N(int64(2*electionTimeout))),
			func() { c.use(order[:1+len(order)/2]) })
		g.round(network.deal(g.rand), member.deal(g.rand))
		wake.Stop()
		c.awaitService()
	}
	c.finish()

	var after Usage
	g.await(func() error {
		after = g.hosts[0].usage()
		return checkFlat(before, after, len(g.hosts)-1)
	})
	t.Logf("%d rounds, %d calls; n1 held %+v, then %+v", rounds, c.calls.Load(), before, after)
}

// awaitGroups waits until all members of each group have a vote and the same leader, and some
// groups sleep. It wakes no group that has all its voters.
func (g *group) awaitGroups(asleep ...int) {
	g.await(func() error {
		views := make([][]Status, len(g.hosts))
		for i, h := range g.hosts {
			if err := h.call("Restore", None{}, nil); err != nil {
				return err
			}
			require.NoError(g.t, h.call("Statuses", None{}, &views[i]), "%s has failed", h.name)
		}
		for at, h := range g.hosts {
			for i, s := range views[at] {
				switch first := views[0][i]; {
				case s.Leader == "" || s.Leader != first.Leader || s.Term != first.Term:
					return fmt.Errorf("%s does not agree on a leader", groupID(i))
				case s.Votes < len(g.hosts):
					return fmt.Errorf("%s counts only %d votes in %s", h.name, s.Votes, groupID(i))
				case s.Leader == h.settings.Self.ID && !s.Sleeping && slices.Contains(asleep, i):
					return fmt.Errorf("%s does not fall asleep", groupID(i))
				}
			}
		}
		return nil
	})
}

// hostClients are the clients of all groups. Each group has its own, so one that hangs stops no
// calls to the others. Its registers are its own as well, and so is the check of its history.
type hostClients struct {
	*clients
	used   []atomic.Bool  // by group
	served []atomic.Int64 // calls that succeeded, for each client of each group
}

func startHostClients(g *group) *hostClients {
	ctx, cancel := context.WithCancel(g.t.Context())
	var wg sync.WaitGroup
	groups := *hostedGroups
	c := &hostClients{
		clients: &clients{g: g, epoch: time.Now(), stop: func() { cancel(); wg.Wait() }},
		used:    make([]atomic.Bool, groups),
		served:  make([]atomic.Int64, groups*clientsPerMember*len(g.hosts)),
	}
	calls := make([]atomic.Int64, groups)
	for i := range c.served {
		wg.Go(func() {
			group, client, r := i%groups, i/groups, rand.New(rand.NewPCG(*seed, uint64(i)))
			modes := []node.ReadMode{node.ReadIndex}
			if hasLeases(group) {
				modes = append(modes, node.Lease)
			}
			for ; ctx.Err() == nil; time.Sleep(time.Duration(r.IntN(100)) * time.Millisecond) {
				if !c.used[group].Load() {
					continue
				}
				call := drawCall(r, client, c.calls.Add(1), modes)
				call.Key = int(calls[group].Add(1)/callsPerKey)*groups + group
				if c.call(client, call) {
					c.served[i].Add(1)
				}
			}
		})
	}
	return c
}

// use sends calls to these groups only.
func (c *hostClients) use(groups []int) {
	for i := range c.used {
		c.used[i].Store(slices.Contains(groups, i))
	}
}

// awaitService waits until the groups have recovered by themselves, and then until every process
// serves writes and reads of each.
func (c *hostClients) awaitService() {
	for i := range c.served {
		c.served[i].Store(0)
	}
	c.g.awaitGroups()
	c.g.await(func() (err error) {
		for i := range c.served {
			group, h := i%len(c.used), c.g.hosts[i/len(c.used)/clientsPerMember]
			c.used[group].Store(true)
			if c.served[i].Load() < 2 {
				err = fmt.Errorf("too little traffic: %s does not serve %s", h.name, groupID(group))
			}
		}
		for _, h := range c.g.hosts { // a removal that has timed out may still take effect
			err = errors.Join(err, h.call("Restore", None{}, nil))
		}
		return err
	})
}
