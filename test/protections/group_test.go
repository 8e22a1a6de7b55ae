package protections

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/snapshot"
	"github.com/jraft-go/jraft/transport"
)

// group runs a deployment in virtual time. Disks, links and commands take their time by sleeping.
type group struct {
	deployment
	network *transport.Network
	peers   []raft.Peer
	running []*member
}

type member struct {
	hardware
	node    *node.Node
	program program
	// stop stops the node and closes its transport, as the end of a process does. Only the first call has an effect.
	stop       func(context.Context) error
	isStopping atomic.Bool
	// lock guards a plain state. It is a channel, because virtual time stands still while a goroutine waits for a mutex.
	lock chan struct{}

	current atomic.Pointer[trouble]
	// nextRunStall delays the next run of the state machine, and nextWriteStall the next write to the log.
	nextRunStall, nextWriteStall atomic.Int64
}

// trouble says by how much a machine is slower than its hardware.
type trouble struct {
	perMessage, perEntry, perCommit, perSync time.Duration
	// lossRate is the share of packets, in either direction, whose loss TCP notices only by a timeout.
	lossRate float64
	// silentUntil holds up all messages until that time.
	silentUntil time.Time
}

func (m *member) trouble() *trouble { return m.current.Load() }

// runTime returns how long the member needs for entries with the given total cost.
func (m *member) runTime(cost time.Duration, entries int) time.Duration {
	return times(cost, m.costFactor) + time.Duration(entries)*m.trouble().perEntry + time.Duration(m.nextRunStall.Swap(0))
}

func (m *member) holdLock(d time.Duration) {
	m.lock <- struct{}{}
	time.Sleep(d)
	<-m.lock
}

type disk struct {
	logmanager.Store
	m *member
}

func (d disk) Write(batch []logmanager.Write) error {
	time.Sleep(d.m.logSync + d.m.trouble().perSync + time.Duration(d.m.nextWriteStall.Swap(0)))
	return d.Store.Write(batch)
}

// retransmissionTimeout is the least time after which TCP on Linux repeats a packet. It doubles with each further loss.
const retransmissionTimeout = 200 * ms

// links delays a member's messages by the troubles of both ends. The network keeps messages in order, so a delayed
// message holds up those behind it, as in a TCP stream.
type links struct {
	transport.Transport
	g    *group
	from int

	mu     sync.Mutex
	losses dice
}

func (l *links) Send(addr string, msgs []raft.Message) {
	to := slices.IndexFunc(l.g.peers, func(p raft.Peer) bool { return p.Addr == addr })
	l.mu.Lock()
	defer l.mu.Unlock()
	var extra time.Duration
	for _, end := range []int{l.from, to} {
		t := l.g.running[end].trouble()
		extra += t.perMessage + max(time.Until(t.silentUntil), 0)
		for wait := retransmissionTimeout; t.lossRate > 0 && l.losses.chance(t.lossRate); wait *= 2 {
			extra += wait
		}
	}
	if extra > 0 {
		l.g.setLink(l.from, to, extra)
		defer l.g.setLink(l.from, to, 0)
	}
	l.Transport.Send(addr, msgs)
}

func (g *group) setLink(from, to int, extra time.Duration) {
	delay := g.delay(from, to)
	g.network.SetLink(g.peers[from].Addr, g.peers[to].Addr, transport.Link{DelayMin: delay + extra, DelayMax: times(delay, 1+g.jitter) + extra})
}

// settleTime lets the members learn their usual round trips before any call begins.
const settleTime = 5 * time.Second

// start returns a group whose first member has led for settleTime. It passes each member's options to configure.
func start(t *testing.T, seed uint64, p deployment, configure func(*node.Options)) *group {
	g := &group{deployment: p, network: transport.NewNetwork(seed)}
	for i, h := range p.members {
		g.peers = append(g.peers, raft.Peer{ID: raft.PeerID(nameOf(i)), Addr: nameOf(i) + ":1", Priority: h.priority})
		m := &member{hardware: h, lock: make(chan struct{}, 1)}
		m.current.Store(&trouble{})
		g.running = append(g.running, m)
	}
	for from := range g.peers {
		for to := range g.peers {
			g.setLink(from, to, 0)
		}
	}
	for i := range g.peers {
		g.startMember(t, i, newDice(seed, forLosses+uint64(i)), configure)
	}
	time.Sleep(3 * time.Second)
	first := g.running[0].node
	_, err := first.TransferLeadership(t.Context(), g.peers[0].ID)
	require.NoError(t, err)
	time.Sleep(settleTime)
	require.Equal(t, node.Leader, first.Status().Role, "the first member has lost the leadership of an idle group: %v", p)
	return g
}

func (g *group) startMember(t *testing.T, i int, losses dice, configure func(*node.Options)) {
	m, peer := g.running[i], g.peers[i]
	log, err := logmanager.OpenMemory(logmanager.SegmentOptions{Peer: peer.ID})
	require.NoError(t, err)
	snapshots, err := snapshot.OpenMemory(snapshot.Options{Group: "default", Peer: peer.ID})
	require.NoError(t, err)
	o := node.Options{
		ID: peer.ID, Peers: g.peers, Witness: peer.Priority == raft.Witness, Store: disk{log, m}, Snapshots: snapshots,
		Bootstrap: node.BootstrapIfEmpty,
		Transport: &links{Transport: g.network.Transport(peer.Addr), g: g, from: i, losses: losses},
		Logger:    slog.New(slog.DiscardHandler),
	}
	m.program, o.StateMachine = newProgram(g.kind, m)
	configure(&o)
	m.node, err = node.Start(o)
	require.NoError(t, err)
	m.stop = func(ctx context.Context) error {
		if m.isStopping.Swap(true) {
			return nil
		}
		return errors.Join(m.node.Stop(ctx), o.Transport.Close())
	}
	t.Cleanup(func() {
		assert.NoError(t, m.stop(context.Background()))
		assert.NoError(t, log.Close())
		assert.NoError(t, snapshots.Close())
	})
}

// member returns the member with that number, or for theLeader the leader that the second member knows. While there is no
// leader that can be called, it returns the second member.
func (g *group) member(i int) *member {
	if i == theLeader {
		leader := g.running[1].node.Status().Leader.ID
		i = slices.IndexFunc(g.peers, func(p raft.Peer) bool { return p.ID == leader })
	}
	if i < 0 || g.members[i].priority == raft.Witness {
		return g.running[1]
	}
	return g.running[i]
}

// awaitApplied waits until all running state machines have applied the index.
func (g *group) awaitApplied(t *testing.T, index raft.Index) {
	ctx, cancel := callContext(patience)
	defer cancel()
	for _, i := range g.serving() {
		m := g.running[i]
		if err := m.node.WaitApplied(ctx, index); !m.isStopping.Load() {
			assert.NoError(t, err)
		}
	}
}

// watchLeaders notes each change of the leader, until stop is called.
func (g *group) watchLeaders() (stop func() []string) {
	began, observer := time.Now(), g.running[0].node
	done, result := make(chan struct{}), make(chan []string)
	go func() {
		var changes []string
		for term := observer.Status().Term; ; {
			select {
			case <-done:
				result <- changes
				return
			case <-time.After(200 * ms):
			}
			if g.running[0].isStopping.Load() {
				observer = g.running[1].node
			}
			if s := observer.Status(); s.Term != term && s.Leader.ID != "" {
				term = s.Term
				changes = append(changes, fmt.Sprintf("%s at %v", s.Leader.ID, time.Since(began)))
			}
		}
	}()
	return func() []string { close(done); return <-result }
}

// byDefault leaves all protections on.
func byDefault(*node.Options) {}
