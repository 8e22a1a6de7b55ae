package node_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// regions is a group in virtual time, where only the network takes time.
type regions struct {
	*cluster
	trip         time.Duration // between two regions
	lead, follow *node.Node
}

// acrossRegions runs a test with three voters, and round trips of 40 and of 150 ms. All members
// begin in one region.
func acrossRegions(t *testing.T, leases bool, test func(*testing.T, *regions)) {
	votersAcrossRegions(t, 3, leases, test)
}

func votersAcrossRegions(t *testing.T, voters int, leases bool, test func(*testing.T, *regions)) {
	for _, trip := range []time.Duration{40 * time.Millisecond, 150 * time.Millisecond} {
		t.Run(trip.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, voters, func(o *node.Options) {
					o.ElectionTimeout, o.LeaseReads = 0, leases
					o.Store, o.StateMachine, o.Snapshot.Bytes = &memoryStore{}, &tally{}, -1
				})
				r := &regions{c, trip, c.leader(), c.follower()}
				term := r.lead.Status().Term
				test(t, r)
				require.Equal(t, term, r.lead.Status().Term)
			})
		})
	}
}

// moveAway gives each of the members a region of its own.
func (r *regions) moveAway(far ...raft.PeerID) {
	link := transport.Link{DelayMin: r.trip / 2, DelayMax: r.trip / 2}
	for _, a := range far {
		for b := range r.nodes {
			r.net.SetLink(r.addr(a), r.addr(b), link)
			r.net.SetLink(r.addr(b), r.addr(a), link)
		}
	}
	time.Sleep(time.Second)
}

// takes has clients begin at random times within a round trip, and call several times in a row. It
// checks the median of the calls, in round trips.
func (r *regions) takes(what string, clients int, least, most float64, call func() error) {
	const calls = 6
	took := make([]time.Duration, clients*calls)
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			chance := rand.New(rand.NewPCG(uint64(i), 0))
			for n := range calls {
				time.Sleep(time.Duration(chance.Int64N(int64(r.trip))))
				began := time.Now()
				assert.NoError(r.t, call())
				took[i*calls+n] = time.Since(began)
			}
		})
	}
	all.Wait()
	slices.Sort(took)
	median := float64(took[len(took)/2]) / float64(r.trip)
	r.t.Logf("%s: %.2f round trips, the slowest %.2f", what, median,
		float64(took[len(took)-1])/float64(r.trip))
	assert.True(r.t, least <= median && median <= most, "%s: want %v to %v", what, least, most)
}

func (r *regions) reads(n *node.Node, mode node.ReadMode) func() error {
	return func() error { _, err := n.Read(r.t.Context(), node.Mode(mode)); return err }
}

func (r *regions) writes(n *node.Node, bytes int) func() error {
	command := make([]byte, bytes)
	return func() error { _, err := n.Apply(r.t.Context(), command); return err }
}

func TestRoundTripsOfConcurrentCalls(t *testing.T) {
	slow.Test(t)
	acrossRegions(t, false, func(_ *testing.T, r *regions) {
		r.moveAway("n1", "n2", "n3")
		var all sync.WaitGroup
		all.Go(func() { r.takes("read, leader", 64, 1, 1.2, r.reads(r.lead, node.ReadIndex)) })
		all.Go(func() { r.takes("read, follower", 64, 1, 1.2, r.reads(r.follow, node.ReadIndex)) })
		all.Go(func() { r.takes("read, follower, no lease", 8, 1, 1.2, r.reads(r.follow, node.Lease)) })
		all.Go(func() { r.takes("write, follower", 64, 2, 2.2, r.writes(r.follow, 128)) })
		all.Wait()
		r.takes("write, leader", 256, 1, 1.1, r.writes(r.lead, 128))
	})
}

// The lease serves only reads that ask for it. Among five voters, the others need a round.
func TestRoundTripsWithALease(t *testing.T) {
	slow.Test(t)
	votersAcrossRegions(t, 5, true, func(_ *testing.T, r *regions) {
		r.moveAway("n1", "n2", "n3", "n4", "n5")
		var all sync.WaitGroup
		all.Go(func() { r.takes("read, follower, lease", 64, 1, 1.2, r.reads(r.follow, node.Lease)) })
		all.Go(func() { r.takes("read, follower", 16, 2, 2.3, r.reads(r.follow, node.ReadIndex)) })
		all.Go(func() { r.takes("write, leader", 16, 1, 1.1, r.writes(r.lead, 128)) })
		all.Wait()
	})
}

func TestRoundTripsOfAMemberFarFromTheMajority(t *testing.T) {
	acrossRegions(t, false, func(_ *testing.T, r *regions) {
		r.moveAway(r.follow.Status().ID)
		r.takes("write", 1, 1, 1.1, r.writes(r.follow, 128))
	})
}

func TestRoundTripsOfAddUnderLoad(t *testing.T) {
	slow.Test(t)
	acrossRegions(t, false, func(t *testing.T, r *regions) {
		joiner := r.join(4)
		r.moveAway("n4")
		write := r.writes(r.lead, 16)
		var writers sync.WaitGroup
		defer writers.Wait()
		defer meanwhile(2*time.Millisecond, func() { // 20,000 writes a second
			for range 40 {
				writers.Go(func() { assert.NoError(t, write()) })
			}
		})()
		time.Sleep(200 * time.Millisecond)
		began := time.Now()
		_, err := r.lead.ChangePeers(within(t, 10*r.trip), node.Add(joiner...))
		require.NoError(t, err)
		t.Logf("%.1f round trips", float64(time.Since(began))/float64(r.trip))
	})
}

func TestLongRoundTripsDoNotLimitAFollowersBytes(t *testing.T) {
	if os.Getenv("JRAFT_LONG") == "" {
		t.Skip("replicates 200 MiB: set JRAFT_LONG=1")
	}
	acrossRegions(t, false, func(t *testing.T, r *regions) {
		r.moveAway("n1", "n2", "n3")
		timeOf := func(n *node.Node) float64 {
			began, write := time.Now(), r.writes(n, 16<<10)
			var all sync.WaitGroup
			for range 512 {
				all.Go(func() {
					for range 6 {
						assert.NoError(t, write())
					}
				})
			}
			all.Wait()
			return float64(time.Since(began))
		}
		share := timeOf(r.lead) / timeOf(r.follow)
		t.Logf("a follower writes %.2f of the leader's bytes", share)
		require.GreaterOrEqual(t, share, 0.7)
	})
}
