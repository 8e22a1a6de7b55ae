package node_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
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

// callers runs an import, plain writes, writes with keys and reads on each member of a cluster, and demands that none fails.
type callers struct {
	c       *cluster
	running sync.WaitGroup
	ended   atomic.Bool
}

func startCallers(c *cluster, ids ...raft.PeerID) *callers {
	w := &callers{c: c}
	c.t.Cleanup(w.stop)
	for _, id := range ids {
		n := c.nodes[id]
		w.startImport(id)
		w.repeat(10*time.Millisecond, func(ctx context.Context, i int) error {
			_, err := n.Apply(ctx, fmt.Appendf(nil, "%s-plain %d", id, i))
			return err
		})
		w.repeat(20*time.Millisecond, func(ctx context.Context, i int) error {
			command := fmt.Sprintf("%s-keyed %d", id, i)
			_, err := n.Apply(ctx, []byte(command), node.OnceByKey(command, time.Time{}))
			return err
		})
		w.repeat(20*time.Millisecond, func(ctx context.Context, _ int) error {
			_, err := n.Read(ctx)
			return err
		})
	}
	return w
}

func (w *callers) startImport(id raft.PeerID) {
	n := w.c.nodes[id]
	w.repeat(5*time.Millisecond, func(ctx context.Context, i int) error {
		w.running.Add(1)
		n.SubmitWait(ctx, fmt.Appendf(nil, "%s-import %d", id, i), func(_ node.Result, err error) {
			w.report(err)
			w.running.Done()
		})
		return nil
	})
}

func (w *callers) repeat(pause time.Duration, call func(context.Context, int) error) {
	w.running.Go(func() {
		for i := 0; !w.ended.Load(); i++ {
			ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
			w.report(call(ctx, i))
			cancel()
			time.Sleep(pause)
		}
	})
}

func (w *callers) report(err error) {
	if err != nil && !w.c.t.Failed() {
		w.c.t.Error(err)
	}
}

func (w *callers) stop() {
	w.ended.Store(true)
	w.running.Wait()
}

// finish stops the callers, and checks that the commands of each were applied once, in order, and without a hole.
func (w *callers) finish() {
	w.stop()
	w.c.setLinks(lan)
	next := map[string]int{}
	for _, command := range w.c.converge() {
		caller, number, _ := strings.Cut(command, " ")
		require.Equal(w.c.t, strconv.Itoa(next[caller]), number, caller)
		next[caller]++
	}
}

func defaultTimeouts(o *node.Options) { o.ElectionTimeout, o.Store = time.Second, &memoryStore{} }

// prefer raises a voter's priority above all others, which makes the leader hand over by itself.
func (c *cluster) prefer(via *node.Node, id raft.PeerID, priority int) {
	_, err := via.ChangePeers(within(c.t, 20*time.Second), node.SetPriority(id, priority))
	require.NoError(c.t, err)
}

func (c *cluster) awaitTransfer(from *node.Node) {
	c.eventually(func() bool {
		s := from.Status()
		return s.TransferTarget != "" || s.Role != node.Leader
	})
}

var transferSeeds = flag.Int("transferseeds", 3, "how many seeds TestTransferByPriorityFailsNoCall plays")

func TestTransferByPriorityFailsNoCall(t *testing.T) {
	slow.Test(t)
	for seed := range *transferSeeds {
		bubble.Run(t, strconv.Itoa(seed), func(t *testing.T) { transferAmongRegions(t, uint64(seed)) })
	}
}

// transferAmongRegions draws the members' distances, and moves the leadership twice under load. During each transfer, one link of
// the old or the new leader stalls, as TCP does when it loses a packet.
func transferAmongRegions(t *testing.T, seed uint64) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("replay: go test ./node -run '%s$' -transferseeds %d", t.Name(), seed+1)
		}
	})
	random := rand.New(rand.NewPCG(seed, 0))
	upTo := func(d time.Duration) time.Duration { return time.Duration(random.Int64N(int64(d))) }
	c := newCluster(t, 3+2*random.IntN(2), func(o *node.Options) {
		defaultTimeouts(o)
		o.KeepSlowLeader = true
	})
	var ids []raft.PeerID
	distance := map[raft.PeerID]time.Duration{}
	for _, p := range c.peers {
		ids = append(ids, p.ID)
		distance[p.ID] = 200*time.Microsecond + time.Duration(random.IntN(2))*upTo(50*time.Millisecond)
	}
	link := func(from, to raft.PeerID, stall time.Duration) {
		d := distance[from] + distance[to] + stall
		c.net.SetLink(string(from)+":1", string(to)+":1", transport.Link{DelayMin: d, DelayMax: d})
	}
	for _, from := range ids {
		for _, to := range ids {
			link(from, to, 0)
		}
	}
	c.eventually(func() bool { return c.nodes["n1"].Status().Leader.ID != "" })
	time.Sleep(time.Second)
	w := startCallers(c, ids...)

	for priority := 2; priority < 4; priority++ {
		old := c.nodes[c.nodes["n1"].Status().Leader.ID]
		others := slices.DeleteFunc(slices.Clone(ids), func(id raft.PeerID) bool { return id == old.Status().ID })
		target := others[random.IntN(len(others))]
		ends := []raft.PeerID{old.Status().ID, target}
		random.Shuffle(2, func(i, j int) { ends[i], ends[j] = ends[j], ends[i] })
		if third := others[random.IntN(len(others))]; third != target {
			ends[random.IntN(2)] = third
		}
		from, to := ends[0], ends[1]
		c.prefer(old, target, priority)
		c.awaitTransfer(old)
		time.Sleep(upTo(2*(distance[target]+distance[old.Status().ID]) + 1))
		link(from, to, 200*time.Millisecond+upTo(400*time.Millisecond))
		time.Sleep(10 * time.Millisecond)
		link(from, to, 0)
		require.Eventually(t, func() bool { return c.nodes["n1"].Status().Leader.ID == target }, time.Minute, 10*time.Millisecond)
		time.Sleep(time.Second)
	}

	w.finish()
}

func TestLeaderThatBecomesSlowFailsNoCall(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		var slowed atomic.Value
		c := newCluster(t, 3, func(o *node.Options) {
			defaultTimeouts(o)
			o.StateMachine = &journal{before: func(raft.Entry) {
				if slowed.Load() == o.ID {
					time.Sleep(10 * time.Millisecond)
				}
			}}
		})
		c.setLinks(lan)
		old := c.leader()
		w := startCallers(c, "n1", "n2", "n3")
		time.Sleep(3 * time.Second)

		slowed.Store(old.Status().ID)
		require.Eventually(t, func() bool { return old.Status().Role != node.Leader }, time.Minute, 10*time.Millisecond)
		time.Sleep(time.Second)

		slowed.Store(raft.PeerID(""))
		w.finish()
	})
}

// startFarCluster starts three members that are 20 ms apart, and returns the leader and the followers.
func startFarCluster(t *testing.T) (c *cluster, leader *node.Node, followers []raft.PeerID) {
	c = newCluster(t, 3, defaultTimeouts)
	leader = c.leader()
	c.setLinks(transport.Link{DelayMin: 10 * time.Millisecond, DelayMax: 10 * time.Millisecond})
	time.Sleep(time.Second)
	for _, p := range c.peers {
		if p.ID != leader.Status().ID {
			followers = append(followers, p.ID)
		}
	}
	return c, leader, followers
}

func TestTransferWhoseTargetDiesFailsNoCall(t *testing.T) {
	slow.Test(t)
	// The target dies at each step of the transfer, up to the moment at which it has the votes.
	for after := time.Duration(0); after <= 60*time.Millisecond; after += 10 * time.Millisecond {
		bubble.Run(t, after.String(), func(t *testing.T) {
			c, old, followers := startFarCluster(t)
			w := startCallers(c, old.Status().ID, followers[0])
			target := followers[1]
			c.prefer(old, target, 2)
			c.awaitTransfer(old)
			time.Sleep(after)

			c.net.Partition([]string{string(target) + ":1"})
			time.Sleep(5 * time.Second)

			c.stop(target)
			w.finish()
		})
	}
}

func TestStopEndsTheCommandsThatWaitForASuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, old, followers := startFarCluster(t)
		c.prefer(old, followers[0], 2)
		c.awaitTransfer(old)
		c.net.Partition([]string{string(followers[0]) + ":1"})
		errs := make(chan error, 1)
		report := func(_ node.Result, err error) { errs <- err }
		old.SubmitWait(t.Context(), []byte("waits"), report)

		old.Submit([]byte("does not wait"), report)
		refused(t, <-errs, raft.ErrTransferring, raft.NotAppended)
		old.SubmitWait(t.Context(), []byte("only here"), report, node.NoForward())
		refused(t, <-errs, raft.ErrTransferring, raft.NotAppended)
		_, err := old.Apply(within(t, 50*time.Millisecond), []byte("gives up"))
		refused(t, err, context.DeadlineExceeded, raft.NotAppended)

		_ = old.Stop(within(t, 100*time.Millisecond)) // the deadline ends before the transfer
		require.ErrorIs(t, <-errs, raft.ErrStopped)
	})
}

func TestRemovalOfTheLeaderFailsNoCall(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, old, followers := startFarCluster(t)
		id := old.Status().ID
		c.net.SetLink(string(followers[1])+":1", string(id)+":1", transport.Link{DelayMin: 70 * time.Millisecond, DelayMax: 70 * time.Millisecond})
		w := startCallers(c, followers...)
		time.Sleep(300 * time.Millisecond)

		_, err := old.ChangePeers(within(t, 20*time.Second), node.Remove(id))
		require.NoError(t, err)
		time.Sleep(2 * time.Second)

		c.stop(id)
		w.finish()
	})
}

func TestImportCrossesATransferThatSucceedsTooLate(t *testing.T) {
	slow.Test(t)
	synctest.Test(t, func(t *testing.T) {
		c, old, followers := startFarCluster(t)
		id, far := old.Status().ID, transport.Link{DelayMin: 210 * time.Millisecond, DelayMax: 210 * time.Millisecond}
		for _, f := range followers {
			c.net.SetLink(string(id)+":1", string(f)+":1", far)
			c.net.SetLink(string(f)+":1", string(id)+":1", far)
		}
		w := &callers{c: c}
		t.Cleanup(w.stop)
		for _, p := range c.peers {
			w.startImport(p.ID)
		}
		time.Sleep(3 * time.Second)

		_, err := old.TransferLeadership(t.Context(), followers[0])
		refused(t, err, raft.ErrCatchUp, raft.Unknown)
		time.Sleep(2 * time.Second)

		require.Equal(t, followers[0], old.Status().Leader.ID)
		w.finish()
	})
}
