package sim

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/apply"
	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/storage"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/sim/witness"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// member is one member as the host runs it: the machines that ship, and as events what package node
// runs in goroutines.
type member struct {
	*witness.Member
	c    *Cluster
	draw *swarm.Stream

	core  *core.Core // nil while it is down
	out   core.Output
	cause error // why it has stopped by itself

	addr       string // where it listens
	formerAddr string // where it listened before, if that is forwarded
	gone       bool   // it never comes back

	hostile *hostile // nil: it follows the protocol

	translator Translator // nil: messages travel as they are
	// It tells neither its applied index nor its wall clock: in this life, or in any.
	reportsNothing, everReportedNothing bool

	offset time.Duration // of the member's monotonic clock
	clocks
	timer time.Duration // the virtual time of the core's next tick; -1: none

	paused        bool
	deferred      []func()        // events that came while it was paused
	deferredCalls []func()        // calls of its users that came while it was paused
	takePending   bool            // a Take is scheduled, and inputs gather until then
	inputs        int             // inputs since the last Take
	received      []*raft.Message // among these inputs

	disk      *storage.Disk
	snapshots *storage.Snapshots
	admin     admin

	applyQueue []job
	applying   bool
	hung       bool // its state machine does not return
	commands   decide.Commands[*op]

	readable  *decide.Readable
	readers   []func()      // reads beside the loop that came while it was paused
	works     bool          // it has work that only the leader may do
	leaseDraw *swarm.Stream // for what only seeds with leases draw

	reads []*op // reads that wait until their read index is applied
	open  []*op // operations without an outcome
}

func newMember(c *Cluster, watched *witness.Member) *member {
	m := &member{Member: watched, c: c, timer: -1, addr: fmt.Sprintf("m%d:1", watched.Index)}
	m.draw = swarm.NewStream(c.Seed, 3000+uint64(m.Index))
	m.rate = [...]float64{0.9, 1, 1.1, 0.9 + 0.2*m.draw.Unit()}[m.draw.Pick(4)]
	m.leaseDraw = swarm.NewStream(c.Seed, 3500+uint64(m.Index))
	m.ahead = wrongBy(m.leaseDraw.Unit())
	m.HoldsLease = m.holdsLease
	m.disk, m.snapshots = storage.New(m.storageEnv())
	return m
}

// storageEnv is the member as its storage sees it.
func (m *member) storageEnv() storage.Env {
	c := m.c
	return storage.Env{
		Member: m.Member, Seed: c.Seed, Swarm: &c.swarm, History: c.history, Report: &c.report,
		Note: m.note, Clock: m.clock, After: m.after, At: m.at,
		Firing: func() bool { return c.firing },
		Fire: func(class swarm.Class, drawn bool) bool {
			return c.fire(class, m.Index, drawn)
		},
		Input: func(f func(*core.Core, time.Duration)) {
			m.input(nil, func(now time.Duration) { f(m.core, now) })
		},
		Call: func(f func(*core.Core, time.Duration)) {
			m.call(func(now time.Duration) { f(m.core, now) })
		},
		Powerless: m.crashIfPoweredOff, Fails: m.fails, Abandon: m.abandon,
		MayDamage: func() bool { return c.mayDamage(m) }, UserMachine: m.userMachine,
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

// wallClock returns what the member's wall clock shows. It runs as fast as the monotonic one, but
// in half of the seeds it is set forward or back now and then. The seed also says how wrong it may
// be: some milliseconds, or hours. In seeds with leases only faults set it: see clocks.go.
func (m *member) wallClock() time.Time {
	seed, sets := witness.Mix(m.c.Seed), uint64(0)
	if seed>>63 == 0 && !m.c.swarm.Leases.On {
		sets = uint64(m.c.now / (4 * m.c.swarm.Election))
	}
	wrong := witness.Mix(seed^uint64(m.Index)<<32^sets) >> (20 + seed%20)
	shows := time.Duration(float64(m.c.now)*m.rate) + m.ahead + time.Duration(wrong)
	return time.Unix(1_700_000_000, 0).Add(shows)
}

// virtual returns the virtual time at which the member's clock shows t.
func (m *member) virtual(t time.Duration) time.Duration {
	return time.Duration(float64(t-m.offset)/m.rate) + m.Suspended + 2
}

// note adds an event of this member to the trace.
func (m *member) note(what string, nums ...uint64) {
	m.c.trace.Note(m.c.now, m.Index, what, nums...)
}

// after runs f when d has passed, unless this life of the member has ended. While the member is
// paused f is deferred.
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
		if m.clock() < t { // it was suspended since
			m.at(t, f)
			return
		}
		f()
	})
}

// boot opens the stores and starts the core on what they hold.
func (m *member) boot() {
	m.Life++
	m.offset = m.draw.Between(time.Millisecond, time.Hour)
	m.snapshots.Damage()
	stored, again, ok := m.disk.Open()
	if !ok {
		m.restartAfter(again)
		return
	}
	state, err := m.snapshots.Open(&stored)
	newest := state.Snapshot
	o := m.c.swarm.Limits
	o.ID = m.ID
	o.Revision0 = o.Revision0 || m.runsOldRelease()
	twin := uint64(m.Index)
	if m.c.swarm.SameJitter && m.Index == 1 {
		twin = 0
	}
	o.Addr, o.Seed = m.addr, witness.Mix(m.c.Seed)+twin
	o.Sender = witness.Mix(m.c.Seed ^ m.Life<<8 ^ twin)
	o.KeepSnapshots, o.Kept, o.Damaged = m.c.swarm.KeepSnapshots, state.Kept, state.Damaged
	o.DurableState = m.c.swarm.Databases>>m.Index&1 == 1
	o.LeaseReads = m.c.swarm.Leases.LeaseReads(m.Index)
	o.NeverFounds = m.c.swarm.Hostile.On // else it could pose as the old group of a lone founder
	m.reportsNothing = o.Foreign || o.Revision0
	m.everReportedNothing = m.everReportedNothing || m.reportsNothing
	var k *core.Core
	if err == nil {
		k, err = core.New(o, m.clock(), stored, newest)
	}
	if err != nil {
		m.cause = err
		m.snapshots.Refuse(&stored, newest, err)
		if !m.c.firing { // it was being restarted when the cluster healed
			m.snapshots.Repair()
			m.restartAfter(0)
		}
		return
	}
	if stored.Base.Index > newest.Last.Index {
		m.c.report.Snapshots.Lacking++
	}
	m.core, m.cause = k, nil
	if m.c.Protocol != nil {
		m.translator = m.c.Protocol(m.wire())
	}
	m.commands.StartAt(m.snapshots.Applier.Applied())
	m.admin = newAdmin(m)
	m.readable = &decide.Readable{}
	m.readable.Start(k.ClockTolerance())
	m.findWork()
	m.Status = k.Status()
	m.note("boot", uint64(m.Status.Term), uint64(m.Status.Last.Index), uint64(newest.Last.Index),
		uint64(stored.Base.Index))
	m.take()
}

// halt ends this life of the member: the core is gone, and so is everything in progress.
func (m *member) halt() {
	m.Life++
	m.core, m.timer = nil, -1
	m.paused, m.deferred, m.deferredCalls = false, nil, nil
	m.readers, m.works, m.Tenure = nil, false, false
	m.endSuspension()
	m.takePending, m.inputs, m.received = false, 0, nil
	m.applyQueue, m.applying, m.hung = nil, false, false
	gone := m.open
	m.open, m.reads, m.commands = nil, nil, decide.Commands[*op]{}
	for _, o := range gone {
		o.crashed()
	}
	m.admin = admin{}
	m.disk.Halt()
}

// input gives the core one input. It takes the core's output at once or, where the seed says so, a
// little later, so that several inputs share one Take.
func (m *member) input(message *raft.Message, f func(now time.Duration)) {
	linger, wait := m.draw.Chance(m.c.swarm.Linger), m.draw.Unit()
	m.inputs++
	if message != nil {
		m.received = append(m.received, message)
	}
	now := m.clock()
	m.disturbed = false
	m.core.SetWallClock(now, m.wallClock())
	m.shown.raise(m.c.now, m.wallClock())
	f(now)
	if m.takePending {
		return
	}
	if linger {
		m.takePending = true
		m.after(time.Duration(wait*float64(m.c.swarm.SendDelay)), func() {
			m.takePending = false
			m.take()
		})
		return
	}
	m.take()
}

// take takes the core's output until there is none, and carries it out.
func (m *member) take() {
	heard, alone := m.received, m.inputs == 1
	m.inputs, m.received = 0, nil
	for rounds := 0; ; rounds++ {
		m.c.check(rounds < 1000, "I33 convergence", "Take never ends")
		more := m.core.Take(&m.out)
		if !more && rounds > 0 {
			break
		}
		m.publish()
		m.observe(heard, alone)
		m.beginTenure()
		if !more {
			break
		}
		m.carryOut()
		heard, alone = nil, false
	}
	m.snapshots.CloseInstalled()
	m.arm()
}

// observe lets the checkers look at the last step of the member.
func (m *member) observe(heard []*raft.Message, alone bool) {
	before := m.Status
	out := m.out
	out.Placed = append([]core.Placed(nil), out.Placed...)
	for i := range out.Placed { // the witness knows commands by their serial numbers
		out.Placed[i].ID = m.commands.Unplaced(out.Placed[i].ID).Serial
	}
	m.c.history.Observe(m.Member, &out, m.core.Status(), heard, alone)
	m.c.history.Remembers(m.Member, m.core.Sizes())
	m.countChanges(&before)
	if m.out.SituationChanged {
		m.note("role "+m.Status.Role.String(), uint64(m.Status.Term))
		m.admin.leaderChanged()
	}
}

// carryOut starts everything that the output asks for. The parts are independent of each other, and
// each takes its own time.
func (m *member) carryOut() {
	o := &m.out
	if o.Write.Truncate > 0 {
		m.c.report.Cuts++
	}
	if o.Write.Compact > 0 {
		m.c.report.Snapshots.Compactions++
	}
	if o.Write.Reset.Index > 0 {
		m.c.report.Snapshots.Resets++
	}
	if o.Write.Seq != 0 {
		m.checkEntryTimes(o.Write.Entries)
		m.disk.Write(o.Write)
	}
	for i := range o.Messages {
		m.send(&o.Messages[i])
	}
	for i := range o.Placed {
		m.onPlaced(&o.Placed[i])
	}
	var work apply.Work
	m.commands.OnOutput(o, &work)
	work.Entries = append([]raft.Entry(nil), work.Entries...)
	if len(work.Entries)+len(work.Late) > 0 {
		m.applyQueue = append(m.applyQueue, job{Work: work})
		m.applyNext()
	}
	if o.Restore != nil {
		m.applyQueue = append(m.applyQueue, job{snapshot: m.snapshots.Installed(*o.Restore)})
		m.applyNext()
	}
	if o.Install != nil {
		m.snapshots.Install(*o.Install)
	}
	if o.Save {
		m.snapshots.Offer()
	}
	if o.MakeRoom {
		m.snapshots.MakeRoom()
	}
	for _, f := range o.Fetches {
		m.disk.Fetch(f)
	}
	for _, r := range o.Reads {
		m.onRead(r)
	}
	for i := range o.Changes {
		m.onChanged(&o.Changes[i])
	}
	for i := range o.Transfers {
		m.onTransferred(&o.Transfers[i])
	}
}

// send encodes a message and puts it on its link.
func (m *member) send(msg *raft.Message) {
	to := m.resolve(msg)
	m.c.check(m.c.member(msg.To) != nil && msg.To != m.ID, "I18 non-members", "m%d sends to %q",
		m.Index, msg.To)
	if to == m {
		to = nil // a hostile machine has claimed this member's address
	}
	m.c.check(msg.From == m.ID && msg.Group == swarm.Group && msg.Cluster == "sim", "I18 non-members",
		"m%d sends in the name of %q", m.Index, msg.From)
	m.c.history.Sent(m.Member, msg)
	what, nums := record.Describe(msg, m.c.member(msg.To).Index)
	if to == nil {
		m.note("lose "+what, nums...)
		return
	}
	m.note("send "+what, nums...)
	delay := time.Duration(m.draw.Unit() * float64(m.c.swarm.SendDelay))
	if m.translator != nil {
		m.sendTranslated(*msg, to.addr, delay)
		return
	}
	data := transport.Encode(nil, msg)
	l := m.c.links[m.Index*len(m.c.members)+to.Index]
	in := control
	if msg.Body.Bulk() {
		in = bulk
	}
	m.after(delay, func() { l.send(data, in, l.deliver) })
}

func (m *member) tick() {
	m.note("tick")
	m.input(nil, func(now time.Duration) { m.core.Tick(now) })
}

// arm sets the timer to the core's next deadline. A deadline in the past is due now.
func (m *member) arm() {
	at := max(m.virtual(m.core.NextDeadline()), m.c.now)
	if at == m.timer || at > m.c.now+time.Hour {
		return
	}
	m.timer = at
	m.after(at-m.c.now, func() {
		if m.timer == at {
			m.timer = -1
			m.tick()
		}
	})
}

// pause stops the member for d. When it resumes, its clock has moved on.
func (m *member) pause(d time.Duration) {
	if m.core == nil || m.paused {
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
	// A real loop that wakes up finds several full channels and reads them in any order. So the events
	// come in their order, shuffled, or after the calls of the member's own users.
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
