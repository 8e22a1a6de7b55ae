package sim

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/register"
	"github.com/jraft-go/jraft/internal/sim/storage"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// member is one simulated member. It runs the production state machines, and simulates as events the work that
// package node does in goroutines.
type member struct {
	*checkers.Member
	c    *Cluster
	draw *swarm.Stream
	hosting

	machine *decide.Member[*op] // nil while the member is down
	turn
	// cause is the error with which the member stopped by itself.
	cause error

	addr string
	// formerAddr is an old address that still reaches the member, or "".
	formerAddr string
	// gone is set if the member never comes back.
	gone bool

	// hostile is set if this machine plays an attacker that sends false messages. Otherwise it is nil.
	hostile *hostile
	assurance

	// translator converts messages to and from another Raft library's protocol. It is nil unless Config.Protocol is
	// set.
	translator Translator
	// committedAtElection is the commit index that a witness had when it last became leader. It is 0 if the witness has
	// not led since its start.
	committedAtElection raft.Index
	// checkpoint simulates a witness's checkpoint file, written at checkpointAt. It survives injected log losses, as if
	// an operator had replaced only part of the data directory.
	checkpoint   core.WitnessCheckpoint
	checkpointAt time.Duration
	commitFile   commitFile

	// offset is added to the member's monotonic clock.
	offset time.Duration
	clocks
	// timer is the virtual time of the core's next tick, or -1.
	timer time.Duration

	paused bool
	// deferred and deferredCalls queue the events and API calls that arrive while the process is paused.
	deferred      []func()
	deferredCalls []func()

	disk      *storage.Disk
	snapshots *storage.Snapshots
	admin     admin

	applyQueue apply.Work
	// trials holds the trials of commands that run once the queued work is done.
	trials   []*message.Trial
	applying bool
	// hung is set while the simulated state machine is stuck in a call.
	hung bool
	slowness

	// confirmed holds, for each peer, the highest index that the peer has reported as stored since this member's start.
	confirmed map[raft.PeerID]raft.Index
	// committedAtOutage is the commit index that the member knew when a minority began to fail for good.
	committedAtOutage raft.Index

	// readers holds the local reads that began while the member's process was paused. They run when it resumes.
	readers []func()
	tenure  decide.Tenure
	// leaseDraw is the source of random numbers for simulating leases. It is separate, so that enabling leases does not
	// change a run's other random choices.
	leaseDraw *swarm.Stream

	// open holds the client requests that are still unanswered.
	open []*op
}

func newMember(c *Cluster, watched *checkers.Member) *member {
	m := &member{Member: watched, c: c, timer: -1, addr: fmt.Sprintf("m%d:1", watched.Index)}
	m.draw = swarm.NewStream(c.Seed, 3000+uint64(m.Index))
	m.rate = [...]float64{0.9, 1, 1.1, 0.9 + 0.2*m.draw.Unit()}[m.draw.Pick(4)]
	if c.TrueClocks {
		m.rate = 1
	}
	m.leaseDraw = swarm.NewStream(c.Seed, 3500+uint64(m.Index))
	m.ahead = wrongBy(m.leaseDraw.Unit())
	m.HoldsLease = m.holdsLease
	env := m.storageEnv()
	if c.site != nil {
		c.site.hosts[m.Index].add(m)
		env.Volume = m.host.volume
	}
	m.disk, m.snapshots = storage.New(env)
	return m
}

// up reports whether the member runs, or is paused.
func (m *member) up() bool { return m.machine != nil }

// storageEnv returns the callbacks and state through which package storage reaches the member.
func (m *member) storageEnv() storage.Env {
	c := m.c
	return storage.Env{
		Member: m.Member, Seed: c.Seed, Swarm: &c.swarm, History: c.history, Report: &c.report,
		Note: m.note, Clock: m.clock, After: m.after, At: m.at,
		Firing: func() bool { return c.firing },
		Fire: func(class swarm.Class, drawn bool) bool {
			return c.fire(class, m.Index, drawn)
		},
		News: &m.in.Storage, Levels: &m.levels, Arrived: m.arrived, Written: m.written, Call: m.call,
		FetchFailed: m.fetchFailed,
		Powerless:   m.crashIfPoweredOff, Fails: m.fails, Abandon: m.abandon,
		MayDamage:   func() bool { return c.mayDamage(m) },
		UserMachine: m.userMachine,
		Carry: func(addr string, request []byte, got func(reply []byte)) {
			c.carry(m, c.memberAt(addr), request, got)
		},
	}
}

// clock returns what the member's monotonic clock shows. It stands still while the machine is
// suspended.
func (m *member) clock() time.Duration {
	return m.offset + time.Duration(float64(m.awake())*m.rate)
}

// wallClock returns the member's wall-clock time, which may be off by hours. In half of the simulation runs without
// leases, it also jumps periodically. With leases, only injected faults make it jump; see clocks.go.
func (m *member) wallClock() time.Time {
	if h := m.host; h != nil && m != h.timekeeper() {
		return h.timekeeper().wallClock()
	}
	seed, sets := checkers.Mix(m.c.Seed), uint64(0)
	if seed>>63 == 0 && !m.c.swarm.Leases.On {
		sets = uint64(m.c.now / (4 * m.c.swarm.Election))
	}
	wrong := checkers.Mix(seed^uint64(m.Index)<<32^sets) >> (20 + seed%20)
	shows := time.Duration(float64(m.c.now)*m.rate) + m.ahead + time.Duration(wrong)
	return time.Unix(1_700_000_000, 0).Add(shows)
}

// virtual returns the virtual time at which the member's clock shows t.
func (m *member) virtual(t time.Duration) time.Duration {
	return time.Duration(float64(t-m.offset)/m.rate) + m.Suspended + 2
}

// note adds an event of this member to the trace.
func (m *member) note(what string, nums ...uint64) {
	m.c.trace.NoteIn(m.label, m.c.now, m.Index, what, nums...)
}

// after runs f when d has passed, unless the member has stopped by then. While the member is paused, f is deferred.
func (m *member) after(d time.Duration, f func()) {
	life := m.Life
	m.c.after(d, func() {
		switch {
		case m.Life != life:
		case m.paused:
			m.deferred = append(m.deferred, f)
		default:
			f()
		}
	})
}

// at runs f when the member's clock shows t.
func (m *member) at(t time.Duration, f func()) {
	m.after(max(m.virtual(t)-m.c.now, 0), func() {
		if m.clock() < t { // the machine was suspended meanwhile
			m.at(t, f)
			return
		}
		f()
	})
}

// boot starts the member from its stored log and snapshots.
func (m *member) boot() {
	if m.host == nil {
		m.offset = m.draw.Between(time.Millisecond, time.Hour)
	} else if !m.host.admits(m) {
		return
	}
	m.Life++
	m.LongestTimeout = 0
	m.snapshots.Damage()
	stored, again, ok := m.disk.Open()
	if !ok {
		m.restartAfter(again)
		return
	}
	state, err := m.snapshots.Open(&stored)
	newest := state.Snapshot
	o := m.options()
	if m.host != nil {
		m.takeSeat(&o)
	} else if !m.Witness {
		m.snapshots.Applier.Compare = m.digest
	}
	m.committedAtElection = 0
	if err == nil {
		m.checkOtherKind(o, stored, state)
		m.machine, err = decide.New[*op](m.clock(), decide.Options{
			Core: o, Log: stored, State: state, Applier: m.snapshots.Applier, Host: effects{m},
			SharedLog: m.host != nil, Memory: m.sharedMemory(),
			Hooks: decide.Hooks{
				Output: m.observe, Reads: m.onReads,
				AdminAccepted: m.admin.accepted, AdminDecided: m.admin.decided,
			},
		})
	}
	if err != nil {
		m.cause = err
		m.snapshots.Refuse(&stored, newest, err)
		m.leaveSeat()
		// The start has failed. If the fault injection phase is over, repair the snapshots and try again.
		if !m.c.firing {
			m.snapshots.Repair()
			m.restartAfter(0)
		}
		return
	}
	if !message.Reaches(&newest, stored.Base) {
		m.c.report.Snapshots.Lacking++
		m.c.report.Witnesses.Lacking += int(record.Bit(m.Witness))
	}
	m.cause = nil
	m.recallCommit()
	if m.c.Protocol != nil {
		m.translator = m.c.Protocol(m.wire())
	}
	m.admin = admin{m: m}
	m.confirmed = map[raft.PeerID]raft.Index{}
	m.assurance = assurance{m.c.now, map[raft.PeerID]time.Duration{}}
	m.turn = turn{levels: decide.Levels{Room: decide.UnlimitedRoom}}
	m.findWork()
	m.Status = m.machine.Status()
	m.note("boot", uint64(m.Status.Term), uint64(m.Status.Last.Index), uint64(newest.Last.Index),
		uint64(stored.Base.Index))
	if m.host != nil {
		m.arrived()
		return
	}
	m.takeTurn()
}

func (m *member) options() core.Options {
	o := m.c.swarm.Limits
	o.ID = m.ID
	o.ForwardOnly = o.ForwardOnly || m.c.ForwardOnly>>m.Index&1 == 1
	o.Speed = m.speedOptions()
	o.Labels = m.labels()
	twin := uint64(m.Index)
	if m.c.swarm.SameJitter && m.Index == 1 {
		twin = 0
	}
	o.Addr, o.Seed = m.addr, checkers.Mix(m.c.Seed)+twin
	o.StartNonce = checkers.Mix(m.c.Seed ^ m.Life<<8 ^ twin)
	o.KeepSnapshots = m.c.swarm.KeepSnapshots
	o.DurableState = m.c.swarm.Databases>>m.Index&1 == 1 && !m.Witness
	o.Witness = m.Witness
	if m.Witness {
		o.Checkpoint = m.checkpoint
	}
	if m.c.Trials && !m.Witness {
		o.Tries, o.CheckCommand = func(string) bool { return true }, register.CheckCommand
	}
	if m.c.FollowerCommit {
		o.FollowerCommit = o.StartNonce%8 != 0
	}
	o.LeaseReads = m.c.swarm.Leases.LeaseReads(m.Index)
	// A sole initial voter abandons its group if a peer claims that the group is a duplicate. Turn that off if a
	// simulated attacker could fake the claim.
	o.NeverFounds = m.c.swarm.Hostile.On && len(m.c.first.Voters) == 1
	return o
}

// halt stops the member, and discards its core and all work in progress.
func (m *member) halt() {
	m.Life++
	m.machine, m.timer = nil, -1
	m.paused, m.deferred, m.deferredCalls = false, nil, nil
	m.readers, m.tenure, m.Tenure = nil, decide.Tenure{}, false
	m.endSuspension()
	m.applyQueue, m.trials, m.applying, m.hung = apply.Work{}, nil, false, false
	gone := m.open
	m.open = nil
	for _, o := range gone {
		o.crashed()
	}
	m.admin = admin{}
	m.disk.Halt()
	m.leaveSeat()
}

// send sends a message over the simulated network.
func (m *member) send(msg *raft.Message) {
	to := m.resolve(msg)
	m.c.check(m.c.member(msg.To) != nil && msg.To != m.ID, "I18 non-members", "m%d sends to %q",
		m.Index, msg.To)
	if to == m {
		// Drop a message that would loop back to m. That happens if a simulated attacker has claimed m's address.
		to = nil
	}
	m.c.check(msg.From == m.ID && msg.Group == m.c.swarm.Limits.Group && msg.Cluster == "sim",
		"I18 non-members", "m%d sends in the name of %q", m.Index, msg.From)
	m.c.history.Sent(m.Member, msg)
	what, nums := record.Describe(msg, m.c.member(msg.To).Index)
	if to == nil {
		m.note("lose "+what, nums...)
		m.c.trace.HashMessage(transport.Encode(nil, msg))
		return
	}
	m.note("send "+what, nums...)
	if m.host != nil {
		m.sendShared(msg)
		return
	}
	delay := time.Duration(m.draw.Unit() * float64(m.c.swarm.SendDelay))
	if m.translator != nil {
		m.sendTranslated(*msg, to.addr, delay)
		return
	}
	data := transport.Encode(nil, msg)
	l := m.c.links[m.Index*len(m.c.members)+to.Index]
	in := laneOf(msg)
	m.after(delay, func() { l.send(data, in, l.deliver) })
}

// pause stops the member for d. When it resumes, its clock has moved on.
func (m *member) pause(d time.Duration) {
	if !m.up() || m.paused {
		return
	}
	if m.host != nil {
		m.host.pause(d)
		return
	}
	m.note("pause", uint64(d))
	m.paused = true
	life := m.Life
	m.c.after(d, func() {
		if m.Life == life {
			m.resume()
		}
	})
}

func (m *member) resume() {
	if !m.paused {
		return
	}
	m.note("resume")
	m.paused = false
	m.endSuspension()
	m.readAwake()
	held := m.deferred
	m.deferred = nil
	// After a pause, a real event loop finds several channels ready, and reads them in any order. To model that, run
	// the queued events in one of three orders: as they arrived, shuffled, or after the queued user calls.
	order := m.draw.Pick(3)
	for i := len(held) - 1; i > 0; i-- {
		if j := swarm.Scale(m.draw.Unit(), i+1); order == 1 {
			held[i], held[j] = held[j], held[i]
		}
	}
	if order == 2 {
		held = append(m.deferredCalls, held...)
	} else {
		held = append(held, m.deferredCalls...)
	}
	m.deferredCalls = nil
	for _, f := range held {
		m.after(0, f)
	}
}
