package mistakes

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/bootstrap"
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member/membertest"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/logmanager"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// machine runs one member. Its state is the list of the commands that it has applied.
type machine struct {
	raft.Peer
	w     *world
	index int
	disk  disk
	program
	burden
	// commitHint is not part of disk, so that it outlives the log and the group for which it was stored.
	commitHint core.CommitHint

	// mode is the member's Options.Bootstrap.
	mode bootstrap.Mode
	// older is true if the member stores no life ID, like the first releases, or like a member with another library's protocol.
	older bool
	// fragile is true if the machine is to be cut off as soon as it becomes leader.
	fragile bool
	// keepsLog is true if the member never compacts its log.
	keepsLog bool
	gone     bool
	cutUntil time.Duration
	// side is the machine's side of a network partition.
	side int

	// pilot is the machine's autopilot, which manages the membership. It is nil while the machine is down, and in
	// scenarios where an operator manages the group.
	pilot *pilot
	// answered has the time at which each peer last answered this machine's heartbeat.
	answered map[raft.PeerID]time.Duration

	member    *membertest.Member // nil while the member is down
	out       core.Output
	situation core.Situation
	timer     time.Duration
	state     snapshot
	changed   *core.Changed
	digested  raft.Index
}

func (m *machine) life() uint64 { return m.member.Status().Configuration.Life }

// start starts the member, unless it is running or the machine is gone permanently.
func (m *machine) start() {
	switch {
	case m.member != nil || m.pilot != nil || m.gone:
	case m.w.fleet != nil:
		m.w.fleet.boot(m)
	default:
		m.startMember(m.w.peers)
	}
}

func (m *machine) startMember(peers []raft.Peer) {
	w, stored := m.w, m.disk.stored()
	var given, first raft.Configuration
	if len(peers) > 0 {
		given = message.WithOrigin(raft.Configuration{Voters: slices.Clone(peers)})
	}
	mayBootstrap := m.bootstrapFacts(m.mode, addrsOf(peers)).IsAllowed()
	if given.IsVoter(m.ID) && mayBootstrap {
		first = given
	}
	initial, _ := logmanager.InitialWrite("g", &stored, first, w.draw.Pcg.Uint64()|2)
	m.disk.write(&initial)
	const plenty = 1 << 20
	trailing := 4
	if m.keepsLog {
		trailing = plenty
	}
	c, err := membertest.Start(core.Options{
		Group: "g", ID: m.ID, Addr: m.Addr, AddrIsExact: w.fleet != nil, Peers: given, NeverFounds: !mayBootstrap, Foreign: m.older,
		Origin: m.disk.record.Origin, LastServed: m.disk.served, Witness: m.isWitness(),
		ElectionTimeout: election, HeartbeatInterval: heartbeat,
		Version: m.version, Labels: m.labels, VerifyInterval: m.verifyInterval,
		Schema: m.schema, CheckCommand: m.commandCheck(),
		Seed: w.draw.Pcg.Uint64(), StartNonce: w.draw.Pcg.Uint64(),
		Replication:     replicator.Limits{BatchBytes: 256, WindowBytes: 256}, // small, so that catching up takes time
		MaxCommandBytes: plenty, MaxPendingBytes: plenty, MaxApplyBytes: plenty, MaxPendingReads: 1,
		CacheBytes: plenty, TrailingEntries: trailing,
	}, w.Now(), m.disk.stored(), m.disk.snapshot.SnapshotMeta)
	w.check(err == nil, makesProgress, "m%d does not start: %v", m.index, err)
	w.Note(m.index, "boot", uint64(stored.HardState.Term), uint64(stored.Last.Index))
	if !m.older && c.RecallCommit(m.commitHint) != 0 {
		w.counts["recalls"]++
	}
	m.member, m.state, m.timer = c, m.disk.snapshot, -1
	m.digested = 0
	m.digest()
	m.input(c.Tick)
}

// stop cuts the power: writes in flight are lost.
func (m *machine) stop() { m.member, m.pilot, m.situation = nil, nil, core.Situation{} }

func (m *machine) restart() {
	m.stop()
	m.start()
}

// wipe stops the member and empties its disk. The member will restart with BootstrapIfEmpty, unless never is true.
func (m *machine) wipe(never bool) {
	m.w.Note(m.index, "loses its disk")
	m.stop()
	m.disk, m.mode = disk{}, bootstrap.IfEmpty
	if never {
		m.mode = m.w.unaskedMode()
	}
	m.w.mayBootstrap = m.w.mayBootstrap || !never
}

func (m *machine) cutOff(d time.Duration) {
	m.w.Note(m.index, "is cut off", uint64(d))
	m.cutUntil = m.w.Now() + d
}

// write proposes a new unique number as a command, and returns the number.
func (m *machine) write() uint64 {
	m.w.serial++
	p := core.Proposal{ID: m.w.serial, Data: binary.BigEndian.AppendUint64(nil, m.w.serial)}
	p = m.w.versioned(p)
	m.w.drawKind(p.ID)
	m.input(func(now time.Duration) { m.member.Propose(now, p) })
	return p.ID
}

// later passes an input to the member after d, unless the member has stopped or restarted by then.
func (m *machine) later(d time.Duration, f func(now time.Duration)) {
	c := m.member
	m.w.After(d, func() {
		if m.member == c {
			m.input(f)
		}
	})
}

// input calls f, which passes an input to the member. It then handles all resulting output, and sets the member's
// timer.
func (m *machine) input(f func(now time.Duration)) {
	now := m.w.Now()
	for f(now); m.member.Take(now, &m.out); {
		m.carryOut(now, &m.out)
	}
	m.disk.served = m.member.Served()
	if hint, ok := m.member.CommitHint(); ok && m.w.RememberCommit && !m.older {
		m.commitHint = hint
	}
	if at := max(m.member.Deadline(), now); m.timer < 0 || at < m.timer {
		m.timer = at
		m.later(at-now, func(now time.Duration) {
			if m.timer == at {
				m.timer = -1
				m.member.Tick(now)
			}
		})
	}
	if m.fragile && m.situation.Role == core.Leader {
		m.fragile = false
		m.cutOff(12 * election)
		m.write()
	}
}

func (m *machine) carryOut(now time.Duration, o *core.Output) {
	m.situation = o.Situation
	if o.SituationChanged {
		m.w.Note(m.index, "role "+o.Situation.Role.String(), uint64(o.Situation.Term))
		if o.Situation.Role == core.Leader {
			m.w.checkElected(m)
		}
	}
	if write := o.Write; write.Seq != 0 {
		m.later(time.Millisecond, func(time.Duration) {
			m.w.checkErased(m, m.disk.write(&write))
			m.member.Written(write.Seq)
		})
	}
	for i := range o.Messages {
		m.w.send(m, &o.Messages[i])
	}
	for i := range o.Apply {
		m.apply(&o.Apply[i])
	}
	if o.Restore != nil {
		m.state = m.disk.snapshot
		m.digest()
	}
	if len(o.Apply) > 0 || o.Restore != nil {
		m.reportApplied()
	}
	due := m.w.snapshots && m.state.Last.Index > m.disk.snapshot.Last.Index+30
	if due || o.Save {
		m.save(now)
	}
	for _, f := range o.Fetches {
		m.member.Fetched(now, f, m.disk.read(f.Lo, f.Hi))
	}
	if o.Install != nil && o.Install.From != "" {
		m.install(*o.Install)
	}
	for _, changed := range o.Changes {
		m.changed = &changed
	}
}

func (m *machine) apply(e *raft.Entry) {
	s := &m.state
	s.Last = e.ID()
	switch e.Kind {
	case raft.EntryConfiguration:
		before := s.Configuration
		s.Configuration, _ = raft.DecodeConfiguration(e.Index, e.Data) // can't fail: the core has already decoded it
		m.checkMetadata(&before)
		m.digest()
	case raft.EntryCommand:
		m.checkVersion(commandOf(e))
		m.checkKind(commandOf(e))
		m.w.checkApplied(m, commandOf(e))
		s.commands = append(s.commands, commandOf(e))
	}
}

func (m *machine) save(now time.Duration) {
	m.disk.snapshot = m.cut()
	m.member.Saved(now, m.state.SnapshotMeta)
}

// cut returns a snapshot of the state.
func (m *machine) cut() snapshot {
	return snapshot{m.state.SnapshotMeta, slices.Clip(m.state.commands)}
}

func (m *machine) install(i core.Install) {
	m.later(heartbeat/10, func(now time.Duration) {
		from := m.w.reach(m, i.Addr)
		ok := from != nil && from.disk.snapshot.Last == i.Meta.Last &&
			i.Meta.Last.Index > m.state.Last.Index && m.member.Status().Installing.Last == i.Meta.Last
		if ok {
			lost := m.disk.snapshot.commands
			m.disk.snapshot = from.disk.snapshot
			m.w.checkErased(m, lost)
		}
		m.member.Installed(now, i.Meta, ok)
	})
}
