package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/core/liveness"
	"github.com/jraft-go/jraft/internal/engine/shard"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/storage"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// host simulates a node.Host: a machine that runs one member of each of several groups. The members share its process,
// clocks, log and connections. It uses the production scheduler (shard), failure detector (liveness table) and log
// store, but replaces their goroutines with simulated events.
type host struct {
	s             *site
	index         int
	draw          *swarm.Stream
	members       []*member // indexed by group
	volume        *storage.Volume
	connections   []connection // indexed by the receiving host
	livenessLinks []*link      // indexed by the receiving host
	// sleepless is set if the host sends no host-to-host heartbeats. Its groups must then send Raft heartbeats even
	// when idle.
	sleepless bool
	// life counts boots and crashes, so that stale timers can be ignored.
	life uint64
	process
}

// process holds a host's in-memory state, which a crash discards.
type process struct {
	shard  *shard.Shard[*member] // nil while the host is down
	writes shard.Batch[*member]
	// liveness tracks which other hosts are alive. It is nil if this host is down, or exchanges no process-level
	// heartbeats.
	liveness       *liveness.Table
	livenessOutput liveness.Output
	shedding       shard.Shedding
	// heard holds the last process-level heartbeat from each other host, for the checkers. Don't iterate over the map,
	// because its random order would make runs nondeterministic.
	heard map[raft.PeerID]lastHeartbeat

	// turnAt and livenessAt are the virtual times of the next run of the event loop and of the failure detector,
	// respectively. Each is 0 if no run is scheduled.
	turnAt, livenessAt time.Duration
	// stuck is set while the members' shared event loop is blocked. The host still sends its process-level heartbeats.
	stuck    bool
	paused   bool
	resumeAt time.Duration
	// deferred holds the events that arrived while the host was paused.
	deferred []func()
}

func newHost(s *site, index, machines int) *host {
	h := &host{s: s, index: index, connections: make([]connection, machines)}
	h.draw = swarm.NewStream(s.seed, 9100+uint64(index))
	h.volume = storage.NewVolume(storage.Host{
		After: h.after, Count: s.count,
		Crash: func(power bool) { h.crash(power, h.draw.Wait(s.election)) },
		Refused: func(g raft.GroupID, err error) {
			if m := h.member(g); m.up() {
				m.Left(err)
			}
		},
		Shed: func(groups []raft.GroupID) {
			h.shedding.Ask(h.clock(), groups, func(g raft.GroupID) bool { return h.member(g).askToShed() })
		},
	}, swarm.NewStream(s.seed, 9200+uint64(index)))
	return h
}

func (h *host) add(m *member) {
	h.members = append(h.members, m)
	m.host, m.label, m.rate = h, m.c.swarm.Limits.Group, h.timekeeper().rate
}

// timekeeper returns the member whose simulated clocks the host uses.
func (h *host) timekeeper() *member { return h.members[0] }

func (h *host) clock() time.Duration { return h.timekeeper().clock() }

func (h *host) member(g raft.GroupID) *member {
	return h.members[slices.IndexFunc(h.members, func(m *member) bool { return m.label == g })]
}

func (h *host) note(what string, nums ...uint64) { h.s.trace.Note(h.s.now, h.index, what, nums...) }

// runs reports whether the event loop of the host's members is running.
func (h *host) runs() bool { return h.shard != nil && !h.paused && !h.stuck }

// after runs f when d has passed, unless the host has crashed by then. While the host is paused, f is deferred.
func (h *host) after(d time.Duration, f func()) {
	life := h.life
	h.s.first().after(d, func() {
		switch {
		case h.life != life:
		case h.paused:
			h.deferred = append(h.deferred, f)
		default:
			f()
		}
	})
}

// arm schedules f for time t on the host's clock, or slightly later, and stores the deadline in *timer. It never
// postpones a timer that is already set.
func (h *host) arm(timer *time.Duration, t time.Duration, f func()) {
	if t-h.clock() > time.Hour {
		return
	}
	at := max(h.timekeeper().virtual(t), h.s.now+1)
	if *timer != 0 && *timer <= at {
		return
	}
	*timer = at
	w, late := &h.s.first().swarm, time.Duration(0)
	if h.draw.Chance(w.Linger) {
		late = time.Duration(h.draw.Unit() * float64(w.SendDelay))
	}
	h.after(at+late-h.s.now, func() {
		if *timer == at {
			*timer = 0
			f()
		}
	})
}

// boot starts the host's process. While faults are being injected, some members may start much later.
func (h *host) boot() {
	if h.shard != nil {
		return
	}
	h.life++
	h.note("host boots")
	h.volume.Open()
	h.shard, h.heard = new(shard.Shard[*member]), map[raft.PeerID]lastHeartbeat{}
	offset := h.draw.Between(time.Millisecond, time.Hour)
	for _, m := range h.members {
		m.offset = offset
		// Incrementing this counter cancels any scheduled restart of the member.
		m.Life++
		delay := h.draw.Wait(h.s.election / 100)
		if m.c.serving && h.draw.Chance(0.2) {
			h.s.count("a late start")
			delay = h.draw.Between(h.s.election, 100*h.s.election)
		}
		if !m.out() {
			m.restartAfter(delay)
		}
	}
	if h.sleepless {
		return
	}
	m := h.timekeeper()
	o := &m.c.swarm.Limits
	h.liveness = liveness.New(h.clock(), liveness.Options{
		Cluster: o.Cluster, ID: m.ID, Addr: m.addr, Run: uint32(h.draw.Pcg.Uint64()) | 1,
		ElectionTimeout: o.ElectionTimeout, HeartbeatInterval: o.HeartbeatInterval,
		SuspicionTimeout: o.SuspicionTimeout,
	})
	h.armLiveness()
}

// admits reports whether the host is ready to start m. If not, the host starts m later.
func (h *host) admits(m *member) bool {
	if h.shard != nil && (h.paused || !h.volume.Accepts(m.disk)) {
		m.restartAfter(h.s.election / 2)
		return false
	}
	return h.shard != nil
}

// crash ends the process, with or without a loss of power, and schedules its restart.
func (h *host) crash(power bool, restart time.Duration) {
	if h.shard == nil {
		return
	}
	h.note("host crashes", record.Bit(power), uint64(restart))
	h.s.count("a crash")
	h.life++
	for _, m := range h.members {
		if m.up() {
			m.halt()
			m.disk.Crash(power)
		}
	}
	h.process = process{}
	h.volume.Crash(power)
	h.timekeeper().disconnectPeers(power)
	h.after(restart, h.boot)
}

// pause stops the process for d.
func (h *host) pause(d time.Duration) {
	h.note("host pauses", uint64(d))
	h.paused, h.resumeAt = true, h.s.now+d
	for _, m := range h.members {
		m.paused = m.up()
	}
	h.s.first().after(d, func() {
		if h.resumeAt == h.s.now {
			h.resume()
		}
	})
}

// resume unpauses the host, and runs the events that were deferred during the pause. It randomly chooses whether the
// host's events or its members' events run first.
func (h *host) resume() {
	late := time.Duration(h.draw.Pick(2)) * time.Microsecond
	for _, f := range h.deferred {
		h.after(late, f)
	}
	h.paused, h.deferred = false, nil
	for _, m := range h.members {
		m.resume()
	}
}

// wake schedules m to run on the host's shared event loop.
func (h *host) wake(m *member) {
	m.seat.Wake(h.clock())
	h.armTurn()
}

func (h *host) armTurn()     { h.arm(&h.turnAt, h.shard.Deadline(), h.turn) }
func (h *host) armLiveness() { h.arm(&h.livenessAt, h.liveness.Deadline(), h.tick) }

func (h *host) turn() {
	if h.stuck {
		return
	}
	h.shard.Turn(h.clock())
	h.shard.TakeWrites(&h.writes)
	for i, m := range h.writes.Members {
		h.volume.Add(m.disk, h.writes.Writes[i])
	}
	h.writes.Reset()
	h.volume.Start()
	h.shard.TakeMessages(func(addr string, msgs []raft.Message) {
		for i := range msgs {
			h.send(addr, &msgs[i])
		}
	})
	h.armTurn()
}

// tick runs the host's failure detector, sends its heartbeats to other hosts, and wakes the affected members.
func (h *host) tick() {
	now, wall := h.clock(), h.timekeeper().wallClock()
	for _, m := range h.members {
		m.shown.raise(h.s.now, wall)
	}
	lag := max(h.volume.Lag(), now-h.shard.Deadline())
	levels := liveness.Levels{Lag: lag, DiskFull: core.Full(h.volume.Room())}
	h.liveness.Tick(now, wall, levels, &h.livenessOutput)
	for i := range h.livenessOutput.Messages {
		h.send(h.livenessOutput.Messages[i].Addr, &h.livenessOutput.Messages[i].Message)
	}
	for _, g := range h.livenessOutput.Wake {
		if m := h.member(g); m.up() {
			m.note("woken")
			m.arrived()
		}
	}
	h.armLiveness()
}

// send encodes msg and sends it over the simulated network. msg is either a group's Raft message or a heartbeat between
// hosts.
func (h *host) send(addr string, msg *raft.Message) {
	to := h.s.first().memberAt(addr).host
	if h.s.loses != nil && h.s.loses(msg) {
		return
	}
	data := transport.Encode(nil, msg)
	if msg.Group == liveness.Group {
		h.livenessLinks[to.index].send(data, laneOf(msg), to.receiveHeartbeat)
		return
	}
	l := h.member(msg.Group).c.links[h.index*len(h.s.hosts)+to.index]
	l.send(data, laneOf(msg), l.deliver)
}

func (h *host) receiveHeartbeat(data []byte) {
	c := h.s.first()
	c.check(!h.sleepless, "codec", "m%d gets a Host heartbeat, which it does not understand", h.index)
	switch {
	case h.paused:
		h.deferred = append(h.deferred, func() { h.receiveHeartbeat(data) })
	case h.liveness != nil:
		msg, err := transport.Decode(data)
		c.check(err == nil, "codec", "decode a Host heartbeat: %v", err)
		if b, ok := msg.Body.(*message.HostHeartbeat); ok {
			h.noteHeartbeat(c.member(msg.From), b)
		}
		h.liveness.Receive(h.clock(), msg)
		h.armLiveness()
	}
}

// streamEnded reports a closed connection from peer to the host's failure detector, h.liveness. If the host runs no
// failure detector, it notifies each member directly.
func (h *host) streamEnded(
	peer *member, toLiveness func(*liveness.Table, time.Duration, raft.PeerID),
	toCore decide.StreamInput,
) {
	h.after(0, func() {
		h.note("stream ends", uint64(peer.Index))
		for _, m := range h.members {
			m.Disconnected()
			if h.sleepless && m.up() {
				m.streamEvent(toCore, peer)
			}
		}
		if h.liveness != nil {
			last := h.heard[peer.ID]
			last.goodUntil = 0
			h.heard[peer.ID] = last
			toLiveness(h.liveness, h.clock(), peer.ID)
			h.armLiveness()
		}
	})
}
