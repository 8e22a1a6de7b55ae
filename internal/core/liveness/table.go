package liveness

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file defines [Table], which tracks whether a Host's peer processes are live. The Host calls [Table.Tick] to
// learn which heartbeats to send and which idle groups to wake.

// Group is the reserved group ID to which heartbeats between Hosts are addressed. No real group in a Host may use it.
const Group raft.GroupID = "jraft.beat"

const (
	// stalledAfter is the number of election timeouts without progress after which a process counts as stalled. Leaders
	// use the same limit to detect that they are stuck.
	stalledAfter = 5
	// forgetAfter is the number of election timeouts after which a silent peer that no group needs is dropped.
	forgetAfter = 60
	// maxPeers limits the table's growth: at this size, heartbeats from unknown peers are ignored. Peers in a group's
	// configuration are exempt, as their number is already bounded.
	maxPeers = 1024
)

// Options configures a [Table] with the local process's identity and timeouts.
type Options struct {
	Cluster string
	ID      raft.PeerID
	Addr    string
	// Run is a nonzero random ID, drawn at each start.
	Run uint32

	ElectionTimeout, HeartbeatInterval time.Duration
	SuspicionTimeout                   time.Duration // defaults to ElectionTimeout
}

// Levels is the state of this process that its heartbeats report.
type Levels struct {
	// Lag is the age of the oldest unfinished work in the queues of this process's event loops and disk.
	Lag      time.Duration
	DiskFull bool
}

// Output lists the work that the caller of Tick must carry out. The next Tick reuses the slices.
type Output struct {
	Messages []Outgoing
	// Wake lists the groups whose event loops must run, so that they notice a change in liveness.
	Wake []raft.GroupID
}

// Outgoing is a message, and where it goes.
type Outgoing struct {
	Addr    string
	Message raft.Message
}

// Table tracks which peer processes are live. All methods may be called concurrently. Their time arguments come from
// the same monotonic clock that the members use, and may arrive slightly out of order.
type Table struct {
	o Options

	// Members read self and byID without the lock. The values that they point to are immutable.
	self atomic.Pointer[Self]
	byID atomic.Pointer[map[raft.PeerID]*peer]

	mu    sync.Mutex
	now   time.Duration
	peers []*peer // sorted by id
	// groups holds the groups of this process, in buckets by the hash of their names.
	groups [message.DigestBuckets][]*Links
	waker  waker
	seq    uint64
	// lag is the longest recent queueing delay in this process's event loops and disk.
	lag time.Duration

	// oldest is when the oldest unfinished work in this process was queued. advancedAt is when t.oldest last increased,
	// which is a sign of progress.
	oldest, advancedAt time.Duration

	// joined is set if the peers have yet to be told that a new member has started here; see [Links.Announce].
	joined atomic.Bool
	joins  uint64

	heartbeatAt, joinsAt time.Duration
}

// Self is the state of this process, as published to the members that run in it.
type Self struct {
	Run uint32
	// Lag is the longest recent queueing delay in this process's event loops and disk.
	Lag      time.Duration
	Stalled  bool
	DiskFull bool
}

// New returns the table of a process that was just started.
func New(now time.Duration, o Options) *Table {
	o.SuspicionTimeout = cmp.Or(o.SuspicionTimeout, o.ElectionTimeout)
	t := &Table{o: o, now: now, heartbeatAt: now}
	t.self.Store(&Self{Run: o.Run})
	t.index()
	return t
}

// Self returns the state of this process as of the last Tick.
func (t *Table) Self() *Self { return t.self.Load() }

func (t *Table) lock(now time.Duration) {
	t.mu.Lock()
	t.now = max(t.now, now)
}

func (t *Table) peer(id raft.PeerID) *peer { return (*t.byID.Load())[id] }

func (t *Table) index() {
	byID := make(map[raft.PeerID]*peer, len(t.peers))
	for _, p := range t.peers {
		byID[p.id] = p
	}
	t.byID.Store(&byID)
}

func (t *Table) ensurePeer(id raft.PeerID) *peer {
	at, found := slices.BinarySearchFunc(t.peers, id, func(p *peer, id raft.PeerID) int {
		return cmp.Compare(p.id, id)
	})
	if !found {
		p := &peer{id: id}
		p.published.Store(&unknown)
		t.peers = slices.Insert(t.peers, at, p)
		t.index()
	}
	return t.peers[at]
}

// Deadline returns when the next Tick is needed. Any other input may bring it forward.
func (t *Table) Deadline() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	at := t.heartbeatAt
	if len(t.waker.queue) > 0 {
		at = min(at, t.waker.at)
	}
	for _, p := range t.peers {
		if p.urgent {
			return t.now
		}
		if p.heard {
			at = min(at, p.silentAt)
		}
	}
	return max(at, t.now)
}

// Tick advances the time, and stores the heartbeats to send and the groups to wake in *out.
func (t *Table) Tick(now time.Duration, wall time.Time, l Levels, out *Output) {
	t.lock(now)
	defer t.mu.Unlock()
	clear(out.Messages)
	out.Messages, out.Wake = out.Messages[:0], out.Wake[:0]
	late := t.now - t.heartbeatAt
	due := late >= 0
	t.lag = max(t.lag, l.Lag)
	if due {
		t.heartbeatAt = t.now + t.o.HeartbeatInterval
		t.publishSelf(l)
		t.forgetPeers()
		if t.now >= t.joinsAt && t.joined.Swap(false) {
			t.joins, t.joinsAt = t.joins+1, t.now+t.o.ElectionTimeout
		}
	}
	for _, p := range t.peers {
		t.checkSilence(p, late)
		if (due || p.urgent) && p.isHost && p.addr != "" {
			t.sendHeartbeat(p, wall, out)
		}
		p.urgent = false
	}
	t.wakeSome(l.Lag, out)
}

// publishSelf updates the state that [Table.Self] returns, once per heartbeat interval. It wakes all groups when this
// process stalls or its disk fills up, and again when it recovers.
func (t *Table) publishSelf(l Levels) {
	if oldest := t.now - l.Lag; oldest > t.oldest+t.o.HeartbeatInterval {
		t.oldest, t.advancedAt = oldest, t.now
	}
	// Count the process as stalled only if its queues have stopped moving, not if they are merely long. A stall makes
	// all leaders in this process transfer leadership, which would worsen an overload.
	stalled := min(l.Lag, t.now-t.advancedAt) >= stalledAfter*t.o.ElectionTimeout
	self := &Self{Run: t.o.Run, Lag: t.lag, Stalled: stalled, DiskFull: l.DiskFull}
	t.lag = min(t.lag, stalledAfter*t.o.ElectionTimeout) * 3 / 4
	if old := t.self.Swap(self); old.Stalled != self.Stalled || old.DiskFull != self.DiskFull {
		t.wakeIf(func(*Links) bool { return true })
	}
}

func (t *Table) forgetPeers() {
	before := len(t.peers)
	t.peers = slices.DeleteFunc(t.peers, func(p *peer) bool {
		return p.watches == 0 &&
			t.now-max(p.link.HeardAt, p.unwatchedAt) > forgetAfter*t.o.ElectionTimeout
	})
	if len(t.peers) < before {
		t.index()
	}
}

// sendHeartbeat sends a heartbeat to p. Log entries travel on a separate stream, so it also pings that stream once per
// election timeout.
func (t *Table) sendHeartbeat(p *peer, wall time.Time, out *Output) {
	send := func(body raft.Body) {
		out.Messages = append(out.Messages, Outgoing{p.addr, raft.Message{
			Cluster: t.o.Cluster, Group: Group, From: t.o.ID, To: p.id, Body: body,
			Envelope: envelope.Envelope{Understands: envelope.Newest, Revision: envelope.Newest},
		}})
	}
	t.seq++
	self := t.Self()
	b := &message.HostHeartbeat{
		Run: t.o.Run, Seq: t.seq, Interval: t.o.HeartbeatInterval, Lag: self.Lag,
		Stalled: self.Stalled, DiskFull: self.DiskFull, Wall: raft.EncodeTime(wall),
		Pings: p.pings, Joins: t.joins, Digest: p.digest.sum,
	}
	if p.heard {
		b.Hears = p.link.Run
		if p.last.Digest != b.Digest {
			b.Buckets = new(p.digest.buckets)
		}
	}
	if !p.link.Up {
		b.Addr = t.o.Addr
	}
	send(b)
	if p.link.Up && t.now >= p.pingAt {
		// Ping only once per election timeout, unless the link is new. A new link is pinged with every heartbeat,
		// because each side forgets earlier pings when it sees the link come up.
		if t.now-p.link.Since >= t.o.ElectionTimeout {
			p.pingAt = t.now + PingInterval(t.o.ElectionTimeout, p.last.Interval)
		}
		send(&message.Propose{})
	}
}

// PingInterval returns how often to ping a peer that has announced its heartbeat interval, or 0 if it has not. That is once
// per election timeout, unless the peer's timeouts are much shorter. The peer reports a problem after five of its own
// election timeouts without a ping, which are at least 15 of its heartbeat intervals.
func PingInterval(election, peersHeartbeat time.Duration) time.Duration {
	const heartbeats = 12
	if peersHeartbeat <= 0 || peersHeartbeat > election/heartbeats {
		return election
	}
	return heartbeats * peersHeartbeat
}
