//go:build unix

package chaos

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/netproxy"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

var (
	duration = flag.Duration("duration", 14*time.Second,
		"how long faults go on; each occurs at least once")
	seed     = flag.Uint64("seed", rand.Uint64N(1e9), "decides the setup, the faults and their order")
	isMember = flag.Bool("member", false, "run as a member; the test starts its processes with this")
)

func TestMain(m *testing.M) {
	flag.Parse()
	if *isMember {
		serveMember()
		return
	}
	if *isService {
		serveService()
		return
	}
	if *sleeperKind != "" {
		serveSleeper()
		return
	}
	if *isSluggish {
		serveSluggish()
		return
	}
	if *bookingRelease != 0 {
		serveBooking()
		return
	}
	m.Run()
}

func TestLongChaos(t *testing.T) {
	if os.Getenv("JRAFT_LONG") != "1" {
		t.Skip("it takes 20 seconds: set JRAFT_LONG=1")
	}
	for i, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			t.Parallel()
			setup := drawSetup(rand.New(rand.NewPCG(uint64(size), *seed)), *seed/2%2 == uint64(i))
			runChaos(t, size, Settings{Setup: setup, Leases: *seed%2 == uint64(i)}, *duration)
		})
	}
}

func runChaos(t *testing.T, size int, settings Settings, atLeast time.Duration) {
	settings.FollowerCommit = *seed/4%2 == 0
	setup := settings.Setup
	t.Logf("seed %d, leases: %v, FollowerCommit: %v, setup:%s\n%s",
		*seed, settings.Leases, settings.FollowerCommit, setup.flags(), replayCommand(t))
	modes := []node.ReadMode{node.ReadIndex}
	if settings.Leases {
		modes = append(modes, node.Lease)
	}
	g := startProcesses(t, size, settings)
	c := startClients(g, modes...)
	g.awaitRecovery()
	before := g.hosts[0].usage()

	network, member := deck{faults: networkFaults}, deck{faults: slices.Concat(memberFaults, []fault{tuning})}
	if setup.Log == logBolt {
		member.faults = append(member.faults, largeCommands)
	}
	rounds, fewest := 0, max(len(network.faults), len(member.faults))
	for start := time.Now(); rounds < fewest || time.Since(start) < atLeast; rounds++ {
		g.round(network.deal(g.rand), member.deal(g.rand))
		g.awaitRecovery()
		if setup.Server == serverShared {
			g.await(g.checkPublishedLeader)
		}
		if setup.Hooks == hooksOn {
			g.await(g.checkAdmin)
		}
	}
	if setup.Hooks == hooksOn {
		g.await(g.checkAuthorize)
		require.Equal(t, setup.Server != serverTCP, g.countLogged(intercepted) > 0, "whether the interceptors have run")
	}
	if setup.Log == logBolt {
		t.Logf("the members' bbolt logs have shrunk %d times", g.countLogged("bolt log: the file shrinks"))
	}
	c.finish()

	var after Usage
	g.await(func() error {
		after = g.hosts[0].usage()
		return checkFlat(before, after, size-1)
	})
	var writes, reads int64
	for _, h := range g.hosts {
		writes, reads = writes+h.writes.Load(), reads+h.reads.Load()
	}
	s := g.hosts[0].status()
	require.NotZero(t, s.Snapshot, "no snapshot was taken")
	t.Logf("%d rounds, %d terms; %d writes and %d reads of %d calls succeeded; n1 held %+v, then %+v",
		rounds, s.Term, writes, reads, c.calls.Load(), before, after)
}

// awaitRecovery waits until every member serves writes and reads, and has its vote. So a history
// can't pass for lack of traffic, and no volume is lost before the last one was replaced.
func (g *group) awaitRecovery() {
	const least = 8
	var writes, reads []int64
	for _, h := range g.hosts {
		writes, reads = append(writes, h.writes.Load()), append(reads, h.reads.Load())
	}
	g.await(func() error {
		for _, h := range g.hosts {
			// Each time anew: a removal that has timed out may still take effect.
			if s := h.status(); s.Leader == h.settings.Self.ID && s.Voters < len(g.peers) {
				if err := h.call("Replace", raft.Configuration{Voters: g.peers}, nil); err != nil {
					return err
				}
			}
		}
		for i, h := range g.hosts {
			if w, r := h.writes.Load()-writes[i], h.reads.Load()-reads[i]; min(w, r) < least {
				return fmt.Errorf("too little traffic: %s has served %d writes and %d reads", h.name, w, r)
			}
			if votes := h.status().Votes; votes < len(g.hosts) {
				return fmt.Errorf("%s counts only %d votes", h.name, votes)
			}
		}
		return nil
	})
}

// checkFlat allows the same growth after any number of faults: the cache of recent entries, more
// segments of the log, and the connections for requests to and from each peer.
func checkFlat(before, after Usage, peers int) error {
	if after.HeapKiB > before.HeapKiB+32<<10 || after.Goroutines > before.Goroutines+15*peers ||
		after.Descriptors > before.Descriptors+4+3*peers {
		return fmt.Errorf("a leak: the member held %+v at first, and now %+v", before, after)
	}
	return nil
}

// The planted defect: members answer reads from their own state, without asking the leader.
func TestPlantedStaleReadIsCaught(t *testing.T) {
	slow.Test(t)
	g := startGroup(t, 3, false)
	g.net.SetDelay(netproxy.Any, netproxy.Any, 20*time.Millisecond)
	c := startClients(g, node.Stale)
	g.awaitRecovery()
	c.stop()
	g.await(func() error {
		if errors.Is(c.check(g.dir), errNotLinearizable) {
			return nil
		}
		for i := range g.hosts { // chance has not made one: read right after a write elsewhere
			c.call(i*clientsPerMember, Call{})
			c.call(i*clientsPerMember, Call{Write: c.calls.Add(1)})
		}
		return errors.New("no stale read was caught")
	})
	require.FileExists(t, filepath.Join(g.dir, "history.html"))
}
