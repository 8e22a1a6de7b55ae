package liveness

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps what is known of one peer process, and decides whether the link to it is up.

const (
	// A peer counts as silent only after at least silentHeartbeats heartbeat intervals, plus latenessMargin times the
	// worst recent delay of its heartbeats. The failure detector of package core uses the same rule.
	silentHeartbeats = 3
	latenessMargin   = 4
	// Each heartbeat reduces the recorded lateness by 1/latenessDecay. By default that halves it in about a minute.
	latenessDecay = 1024
	// pingStep is an interval, in election timeouts. When a peer's pings stop, idle groups are woken twice at this
	// interval to refresh their status. By the second time, the health check considers the connection broken.
	pingStep = 4
	// clockStep is how far a peer's wall clock must jump before idle groups are woken to read it again.
	clockStep = time.Second
)

// Link is the state of a peer process, as members see it. A time is 0 until its event happens.
type Link struct {
	// Run is a random ID that the peer process picks at startup. It is 0 until a process-level heartbeat arrives from
	// the peer.
	Run uint32
	// Up is set if both processes receive each other's heartbeats, and the peer is not stalled.
	Up bool
	// Since is when the link last went up or down, or a restart of the peer was noticed.
	Since time.Duration
	// JoinedAt is when the peer process last reported that it has started a new member; see [Links.Announce].
	JoinedAt time.Duration

	// These fields come from the peer's last heartbeat.
	HeardAt time.Duration
	Wall    uint64
	Lag     time.Duration
	// Stalled is set if the peer reports that its event loops or its disk hang. It is cleared when the peer's
	// heartbeats stop.
	Stalled  bool
	DiskFull bool

	// PingedAt is when the peer last confirmed a ping from this process. PingAt is when the peer's own last ping
	// arrived. Both are reset when the link goes up or down, or the peer restarts.
	PingedAt, PingAt time.Duration

	// These are when the peer's connection last broke, was reset, and made progress on a large message. They are set
	// even for a peer that sends no process-level heartbeats.
	BrokenAt, ResetAt, DeliveringAt time.Duration
}

var unknown Link

// Down reports whether the peer is a Host that has stopped sending heartbeats, reports that it hangs, or does not
// receive this Host's heartbeats.
func (k *Link) Down() bool { return k.Run != 0 && !k.Up }

// Live reports whether the peer is up, and has not restarted since k.Run had the given value.
func (k *Link) Live(run uint32) bool { return k.Up && k.Run == run }

// peer is another process.
type peer struct {
	id   raft.PeerID
	addr string
	// selfNamed is set if addr comes from the peer's own heartbeat, and may not be reachable from here.
	selfNamed bool
	// isHost is set once the peer is known to understand process-level heartbeats.
	isHost    bool
	link      Link
	published atomic.Pointer[Link]

	// told is the state of the link when the groups that watch this peer were last notified. They are notified again
	// when the state differs.
	told news
	// toldClock is the peer's wall clock minus the local monotonic time, saved when the groups were last notified. A
	// change in this offset reveals a clock jump.
	toldClock time.Time

	last      message.HostHeartbeat
	formerRun uint32
	heard     bool
	// silentAt is when the peer counts as silent, unless a heartbeat arrives first.
	silentAt time.Duration
	// extended is set once the peer's heartbeat deadline was postponed because this process was itself paused. That is
	// allowed only once until the next heartbeat arrives.
	extended bool
	// lateness is the worst delay of the peer's recent heartbeats.
	lateness time.Duration
	// urgent is set if the peer needs a heartbeat at once.
	urgent bool

	// pings counts the pings received from the peer.
	pings uint64
	// pingAt is when the next ping to the peer is due.
	pingAt time.Duration

	watches     int
	unwatchedAt time.Duration
	digest      digest
}

// news holds the properties of a link to a peer that matter to idle groups. When any of them changes, the groups that
// watch the peer are woken.
type news struct {
	run                   uint32
	up, stalled, diskFull bool
	to, from              pingNews
	streamEndedAt         time.Duration
}

type pingNews struct {
	worked bool
	// steps counts the [pingStep] intervals since the last ping, up to 2. Despite its type, it is not a duration.
	steps time.Duration
}

func (t *Table) pingNews(k *Link, at time.Duration) pingNews {
	return pingNews{at != 0, min((t.now-max(at, k.Since))/(pingStep*t.o.ElectionTimeout), 2)}
}

// Receive handles a process-level heartbeat or ping. It is called as soon as the message arrives, so the message does
// not queue behind the groups' work.
func (t *Table) Receive(now time.Duration, m raft.Message) {
	if m.Cluster != t.o.Cluster || m.Group != Group || m.To != t.o.ID || m.From == t.o.ID {
		return
	}
	t.lock(now)
	defer t.mu.Unlock()
	p := t.peer(m.From)
	switch b := m.Body.(type) {
	case *message.HostHeartbeat:
		// Accept heartbeats from unknown peers too. After losing its disk, this process no longer knows the leaders of
		// its groups.
		if b.Run != 0 && (p != nil || len(t.peers) < maxPeers) {
			t.onHeartbeat(t.ensurePeer(m.From), b)
		}
	case *message.Propose:
		if p != nil {
			p.pings++
			p.link.PingAt = t.now
		}
	}
}

func (t *Table) onHeartbeat(p *peer, b *message.HostHeartbeat) {
	k, election := &p.link, t.o.ElectionTimeout
	interval := min(b.Interval, election)
	switch {
	// Two processes may use the peer's ID, if this Host's address once belonged to another deployment. The one at the peer's
	// configured address prevails.
	case b.Run != k.Run && k.Up && p.isElsewhere(b):
		return
	case b.Run != k.Run && b.Addr == p.addr && p.isElsewhere(&p.last):
		p.formerRun, p.heard, p.last = k.Run, false, message.HostHeartbeat{}
	case b.Run == k.Run && b.Seq <= p.last.Seq, b.Run == p.formerRun && p.heard:
		return // a newer heartbeat has already arrived
	case b.Addr == "" && p.addr == "":
		// The link can't come up without the peer's address. The peer will send its address soon.
		return
	case b.Run != k.Run:
		p.formerRun, p.heard, p.last = k.Run, false, message.HostHeartbeat{}
	default:
		t.learnLateness(p, t.now-k.HeardAt-interval)
	}
	if b.Pings != p.last.Pings {
		k.PingedAt = t.now
	}
	if b.Joins != p.last.Joins {
		k.JoinedAt = t.now
		t.wakeIf(func(l *Links) bool { return slices.Contains(l.watches, Watch{Peer: p.id}) })
	}
	// Use the address that the peer reports for itself only as a fallback. An address from a group's configuration
	// takes precedence.
	if b.Addr != "" && (p.addr == "" || p.watches == 0) {
		p.addr, p.selfNamed = b.Addr, true
	}
	p.urgent = p.urgent || !p.heard
	p.last, p.isHost, p.heard, p.extended = *b, true, true, false
	k.Run, k.HeardAt, k.Wall, k.DiskFull = b.Run, t.now, b.Wall, b.DiskFull
	k.Lag = min(b.Lag, stalledAfter*election)
	p.silentAt = t.now + max(t.o.SuspicionTimeout, silentHeartbeats*interval) +
		min(latenessMargin*max(p.lateness, k.Lag, t.lag), election)
	t.publish(p)
	t.compare(p, b)
}

// isElsewhere reports whether a heartbeat names another address than the groups have for the peer.
func (p *peer) isElsewhere(b *message.HostHeartbeat) bool {
	return b.Addr != "" && b.Addr != p.addr && p.addr != "" && !p.selfNamed
}

// learnLateness extends the timeout of a peer whose heartbeats arrive late. A very long delay is taken for an outage,
// and ignored.
func (t *Table) learnLateness(p *peer, late time.Duration) {
	p.lateness -= p.lateness / latenessDecay
	if late < 2*t.o.ElectionTimeout {
		p.lateness = max(p.lateness, min(late, t.o.ElectionTimeout/latenessMargin))
	}
}

// checkSilence marks a peer as down if its heartbeats are overdue. If the local timer fired late, the deadline is
// extended once: this process may have been paused, with heartbeats unread in a socket.
func (t *Table) checkSilence(p *peer, late time.Duration) {
	if late > t.o.HeartbeatInterval/2 && !p.extended {
		p.extended, p.silentAt = true, max(p.silentAt, t.now+t.o.SuspicionTimeout)
	}
	if p.heard && t.now >= p.silentAt {
		p.heard, p.urgent = false, true
		t.publish(p)
	}
}

// StreamBroken reports that the connection from a peer has ended, and no other has taken its place.
func (t *Table) StreamBroken(now time.Duration, from raft.PeerID) {
	t.streamEvent(now, from, func(p *peer) { p.link.BrokenAt, p.heard = t.now, false })
}

// StreamReset reports that the connection from a peer has ended, and that a new one is tried.
func (t *Table) StreamReset(now time.Duration, from raft.PeerID) {
	t.streamEvent(now, from, func(p *peer) {
		p.link.ResetAt, p.silentAt = t.now, max(p.silentAt, p.link.HeardAt+t.o.ElectionTimeout)
	})
}

// Delivering records that the transport has made progress in sending a large message to a peer.
func (t *Table) Delivering(now time.Duration, to raft.PeerID) {
	t.streamEvent(now, to, func(p *peer) { p.link.DeliveringAt = t.now })
}

func (t *Table) streamEvent(now time.Duration, id raft.PeerID, note func(*peer)) {
	t.lock(now)
	defer t.mu.Unlock()
	if p := t.peer(id); p != nil {
		note(p)
		t.publish(p)
	}
}

// publish makes a link's state visible to the members, and wakes the members that watch it if it has changed
// significantly.
func (t *Table) publish(p *peer) {
	k := &p.link
	k.Stalled = p.heard && p.last.Stalled
	k.Up = p.heard && p.last.Hears == t.o.Run && !k.Stalled
	if k.Run != p.told.run || k.Up != p.told.up {
		k.Since, k.PingedAt, k.PingAt, p.pingAt = t.now, 0, 0, 0
	}
	is := news{run: k.Run, up: k.Up, stalled: k.Stalled, diskFull: k.DiskFull}
	if k.Up {
		is.to, is.from = t.pingNews(k, k.PingedAt), t.pingNews(k, k.PingAt)
	} else {
		is.streamEndedAt = max(k.BrokenAt, k.ResetAt)
	}
	p.published.Store(new(*k))
	wall, _ := raft.DecodeTime(k.Wall)
	clock := wall.Add(-k.HeardAt)
	if is != p.told || (k.Wall != 0 && clock.Sub(p.toldClock).Abs() > clockStep) {
		p.told, p.toldClock = is, clock
		t.wakeWatchers(p)
	}
}
