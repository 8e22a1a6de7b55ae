package silent

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/autopilot"
	"github.com/jraft-go/jraft/cluster"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/test/logtest"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
	"github.com/jraft-go/jraft/typed"
)

// silentID is the member that is down. The others are a and b, and in a cluster with a silent learner also c.
const silentID raft.PeerID = "silent"

// silence says which member is down.
type silence struct {
	name        string
	isLearner   bool
	hasReported bool
}

var silences = []silence{
	{"a voter that ran before", false, true},
	{"a voter that never reported", false, false},
	{"a learner that ran before", true, true},
	{"a learner that never reported", true, false},
}

// world is a group or a cluster that runs atomicProgram, and in which the member silentID is down.
type world struct {
	*testing.T
	*program
	ctx  context.Context
	net  *transport.Network
	dirs map[raft.PeerID]string
	// to is where commands and queries go.
	to typed.Target
	// cluster is a running process, or nil if the world is a group.
	cluster *cluster.Cluster
	// leader returns the leader of the group that gets the commands.
	leader func() *node.Node
	// startSilent starts the silent member, and returns a function that stops it.
	startSilent func(*program) (stop func())
}

func newWorld(t *testing.T) *world {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	w := &world{T: t, program: atomicProgram, ctx: ctx, net: transport.NewNetwork(1), dirs: map[raft.PeerID]string{}}
	// Create the directories first, so that they are removed after the members have stopped.
	for _, id := range []raft.PeerID{"a", "b", "c", "witness", silentID} {
		w.dirs[id] = t.TempDir()
	}
	return w
}

func peer(id raft.PeerID) raft.Peer { return raft.Peer{ID: id, Addr: string(id) + ":1"} }

func (w *world) logger() *slog.Logger { return logtest.Logger(w.T) }

func (w *world) eventually(what string, holds func() bool) {
	w.Helper()
	for !holds() {
		require.NoError(w, w.ctx.Err(), "waited in vain until %s", what)
		time.Sleep(100 * time.Millisecond)
	}
}

// stopper returns a function that stops a member or a process, and that the end of the test calls too.
func (w *world) stopper(stop func(context.Context) error, link transport.Transport) func() {
	f := func() {
		require.NoError(w, stop(context.Background()))
		_ = link.Close() // it may be closed already
	}
	w.Cleanup(f)
	return f
}

func (w *world) startNode(o node.Options) (n *node.Node, stop func()) {
	o.Dir, o.Transport, o.Logger = w.dirs[o.ID], w.net.Transport(peer(o.ID).Addr), w.logger()
	n, err := node.Start(o)
	require.NoError(w, err)
	return n, w.stopper(n.Stop, o.Transport)
}

// awaitLeader returns the leader among the members that list returns.
func (w *world) awaitLeader(list func() []*node.Node) (leader *node.Node) {
	w.eventually("a member leads", func() bool {
		return slices.ContainsFunc(list(), func(n *node.Node) bool {
			leader = n
			return n.Status().Role == node.Leader
		})
	})
	return leader
}

// hasReported reports whether the group's configuration has the program of a member.
func (w *world) hasReported(id raft.PeerID) bool {
	return slices.ContainsFunc(w.leader().Status().Configuration.Schemas,
		func(s raft.Schema) bool { return slices.Contains(s.Members, id) })
}

// newGroup starts a group, whose silent member has run the program before, if any. Commands go to a follower.
func newGroup(t *testing.T, s silence, before *program) *world {
	w := newWorld(t)
	voters, learners := []raft.Peer{peer("a"), peer("b"), peer(silentID)}, []raft.Peer(nil)
	if s.isLearner {
		voters, learners = voters[:2], voters[2:]
	}
	start := func(id raft.PeerID, p *program) (*node.Node, func()) {
		return w.startNode(node.Options{ID: id, Peers: voters, Learners: learners, StateMachine: p.NewMachine()})
	}
	a, _ := start("a", w.program)
	b, _ := start("b", w.program)
	w.leader = func() *node.Node { return w.awaitLeader(func() []*node.Node { return []*node.Node{a, b} }) }
	w.startSilent = func(p *program) func() {
		_, stop := start(silentID, p)
		return stop
	}
	w.eventually("both members have reported", func() bool { return w.hasReported("a") && w.hasReported("b") })
	if s.hasReported {
		stop := w.startSilent(before)
		w.eventually("the third member has reported", func() bool { return w.hasReported(silentID) })
		stop()
	}
	time.Sleep(3 * time.Second)
	require.Equal(w, s.hasReported, w.hasReported(silentID))
	w.to = a
	if w.leader() == a {
		w.to = b
	}
	return w
}

// mute keeps a process from reporting its program and labels. It also keeps it from leading, because a leader needs no
// report to know its own.
type mute struct{ transport.Transport }

func (m mute) Send(addr string, msgs []raft.Message) {
	m.Transport.Send(addr, slices.DeleteFunc(slices.Clone(msgs), func(m raft.Message) bool {
		switch m.Body.(type) {
		case *message.Report, *message.RequestVote:
			return true
		}
		return false
	}))
}

// newCluster starts a cluster with one group. A silent voter has a replica of that group, and a vote in the directory.
// A silent learner is only a learner of the directory.
func newCluster(t *testing.T, s silence) *world {
	w := newWorld(t)
	seeds := []raft.PeerID{"a", "b", silentID}
	if s.isLearner {
		seeds[2] = "c"
	}
	var up []*cluster.Cluster
	start := func(id raft.PeerID, p *program, reports bool) (*cluster.Cluster, func()) {
		link := w.net.Transport(peer(id).Addr)
		if !reports {
			link = mute{link}
		}
		c, err := cluster.Start(w.ctx, node.HostOptions{ID: id, Dir: w.dirs[id], Transport: link, Logger: w.logger()}, p.App,
			cluster.Options{Seeds: []string{peer(seeds[0]).Addr, peer(seeds[1]).Addr, peer(seeds[2]).Addr}, Admit: autopilot.AdmitAll,
				Bootstrap: node.BootstrapIfEmpty})
		require.NoError(w, err)
		up = append(up, c)
		return c, w.stopper(c.Stop, link)
	}
	var stop func()
	for _, id := range seeds {
		_, stop = start(id, w.program, id != silentID || s.hasReported)
	}
	require.NoError(w, up[0].Create(w.ctx, "g"))
	if s.isLearner {
		var learner *cluster.Cluster
		learner, stop = start(silentID, w.program, s.hasReported)
		require.NoError(w, learner.Create(w.ctx, "g"), "it has joined")
	}
	time.Sleep(time.Second)
	stop()
	up = up[:len(up)-1]
	time.Sleep(3 * time.Second)

	w.cluster, w.to = up[0], up[0].Group("g")
	w.leader = func() *node.Node {
		return w.awaitLeader(func() (all []*node.Node) {
			for _, c := range up {
				all = slices.AppendSeq(all, c.Host().Groups())
			}
			return all
		})
	}
	w.startSilent = func(p *program) func() {
		_, stop := start(silentID, p, true)
		return stop
	}
	require.Equal(w, s.hasReported && !s.isLearner, w.hasReported(silentID))
	return w
}

// requireEqualStates waits until all members that have a state agree on it.
func (w *world) requireEqualStates() {
	w.eventually("all members agree", func() bool {
		n := w.leader()
		v, err := n.Verify(w.ctx)
		require.Empty(w, slices.Concat(v.Diverged, v.Disputed))
		return err == nil && !slices.ContainsFunc(n.Status().Configuration.Members(), func(p raft.Peer) bool {
			return p.Priority != raft.Witness && !slices.Contains(v.Agreed, p.ID)
		})
	})
}

func (w *world) currentSum() int {
	sum, err := w.sum.Do(w.ctx, w.to, struct{}{})
	require.NoError(w, err)
	return sum
}
