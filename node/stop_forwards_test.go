package node_test

import (
	"flag"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/test/bubble"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// farFollower is a group whose leader is a round trip of 2 ms from one follower, and farther from the other.
type farFollower struct {
	*cluster
	old, near, far raft.PeerID
}

// startFarFollower takes the link between the far follower and each other member.
func startFarFollower(t *testing.T, far transport.Link) farFollower {
	c, leader, followers := startFarCluster(t)
	r := farFollower{c, leader.Status().ID, followers[0], followers[1]}
	c.setLinks(transport.Link{DelayMin: time.Millisecond, DelayMax: time.Millisecond})
	for _, id := range []raft.PeerID{r.old, r.near} {
		c.net.SetLink(string(id)+":1", string(r.far)+":1", far)
		c.net.SetLink(string(r.far)+":1", string(id)+":1", far)
	}
	time.Sleep(time.Second)
	return r
}

var overseas = transport.Link{DelayMin: 30 * time.Millisecond, DelayMax: 30 * time.Millisecond}

// exit stops the old leader and closes its transport, as a program does. It returns how long the stop took.
func (r farFollower) exit() time.Duration {
	begun := time.Now()
	r.stop(r.old)
	took := time.Since(begun)
	require.NoError(r.t, r.transports[r.old].Close())
	return took
}

func (r farFollower) applyOn(id raft.PeerID) {
	_, err := r.nodes[id].Apply(within(r.t, time.Second), []byte("x"))
	require.NoError(r.t, err)
}

var stopSeeds = flag.Int("stopseeds", 6, "how many seeds TestStopOfTheLeaderFailsNoCall plays")

func TestStopOfTheLeaderFailsNoCall(t *testing.T) {
	slow.Test(t)
	for seed := range *stopSeeds {
		bubble.Run(t, strconv.Itoa(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			delay := time.Duration(5+random.IntN(120)) * time.Millisecond
			r := startFarFollower(t, transport.Link{DelayMin: delay, DelayMax: delay})
			w := startCallers(r.cluster, r.near, r.far)
			time.Sleep(time.Duration(500+random.IntN(300)) * time.Millisecond)
			// An operator may move the leadership just before the stop.
			if seed%2 == 1 {
				_, err := r.nodes[r.old].TransferLeadership(within(t, time.Second), r.near)
				require.NoError(t, err)
			}

			took := r.exit()

			require.LessOrEqual(t, took, time.Second, "the election timeout")
			time.Sleep(time.Second)
			w.finish()
		})
	}
}

func TestStopWaitsOnlyForMembersThatForward(t *testing.T) {
	// A transfer between the two near members takes three round trips at most.
	const transfer = 6 * time.Millisecond
	for _, c := range []struct {
		name        string
		before      func(farFollower)
		least, most time.Duration
	}{
		{"nobody forwards", func(r farFollower) { r.applyOn(r.old) }, 0, transfer},
		{"the far member only reads", func(r farFollower) {
			_, err := r.nodes[r.far].Read(within(r.t, time.Second))
			require.NoError(r.t, err)
		}, 0, transfer},
		{"the far member has ceased", func(r farFollower) { r.applyOn(r.far); time.Sleep(time.Second) }, 0, transfer},
		{"the near member forwards", func(r farFollower) { r.applyOn(r.near) }, 0, transfer + 2*time.Millisecond},
		{"the far member forwards", func(r farFollower) { r.applyOn(r.far) }, 60 * time.Millisecond, transfer + 60*time.Millisecond},
		{"the far member forwards and stops", func(r farFollower) {
			r.applyOn(r.far)
			r.stop(r.far)
			require.NoError(r.t, r.transports[r.far].Close())
		}, 0, transfer + 60*time.Millisecond},
		{"the far member forwards and falls silent", farFollower.silenceFar, time.Second, time.Second},
	} {
		bubble.Run(t, c.name, func(t *testing.T) {
			r := startFarFollower(t, overseas)
			c.before(r)

			took := r.exit()

			require.GreaterOrEqual(t, took, c.least)
			require.LessOrEqual(t, took, c.most)
			require.Equal(t, node.Leader, r.nodes[r.near].Status().Role)
		})
	}
}

// silenceFar lets the far member forward a command, and then drops all that it sends to the old leader.
func (r farFollower) silenceFar() {
	r.applyOn(r.far)
	r.net.SetLink(string(r.far)+":1", string(r.old)+":1", transport.Link{Drop: 1})
}

func TestSilentForwarderDoesNotMakeStopFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startFarFollower(t, overseas)
		r.silenceFar()

		require.NoError(t, r.nodes[r.old].Stop(within(t, time.Second)))
	})
}

func TestLeadershipThatReturnsDuringAStopIsHandedOverAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startFarFollower(t, overseas)
		r.silenceFar()
		near, old := r.nodes[r.near], r.nodes[r.old]
		returned := make(chan error)
		time.AfterFunc(200*time.Millisecond, func() {
			_, err := near.TransferLeadership(within(t, time.Second), r.old)
			returned <- err
		})

		require.NoError(t, old.Stop(within(t, time.Minute)))

		require.NoError(t, <-returned)
		require.Equal(t, node.Leader, near.Status().Role)
	})
}
