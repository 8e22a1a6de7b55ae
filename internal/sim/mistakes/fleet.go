package mistakes

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/operate/discovery"
	"github.com/jraft-go/jraft/internal/operate/policy"
	"github.com/jraft-go/jraft/raft"
)

// fleet simulates a group that manages its own membership. All machines have the same settings, and run the autopilot,
// which bootstraps the group and adds and removes members.
type fleet struct {
	*world
	// seeds lists the fixed addresses that a machine contacts to discover its peers. It is nil if the machines use DNS
	// instead.
	seeds  []string
	expect int
	// manual is true if the group bootstraps only on an operator's order.
	manual bool
	policy policy.Policy
	zones  int

	// witnesses is true if the group can reach policy.Voters only by giving a vote to a witness, a member without a
	// state machine.
	witnesses bool

	// stranger takes part in peer discovery as a machine of an unrelated group. It may be nil.
	stranger *discovery.Agent
	// removed is the machine that the operator has removed, and that the autopilot must not add again, or nil.
	removed *machine

	// ordered is true once the operator has told a machine to bootstrap the group.
	ordered bool
	chosen  []discovery.Founder
	life    uint64
	// quietAt is the time by which the leader's health report must reflect all injected faults. It is ignored while
	// random faults are on.
	quietAt time.Duration
}

// RunUnattended simulates a group that bootstraps and repairs itself without an operator. It returns how often each
// fault and each autopilot action occurred. If foundingOnly is set, it stops after the bootstrap, so that a test can
// cheaply try many bootstrap races.
func RunUnattended(env Env, foundingOnly bool) map[string]int {
	f := newFleet(env)
	w := f.world
	f.bootstrap()
	if foundingOnly {
		return w.counts
	}
	for range episodes {
		conf := f.awaitShape()
		fault := fleetFaults[w.draw.Pick(len(fleetFaults))]
		w.count(fault.name)
		f.quietAt = w.Now() + verdictDelay
		fault.strike(f, &conf)
	}
	f.awaitShape()
	return w.counts
}

// RunScattered simulates a group whose voters keep changing their addresses, until no voter knows another's address.
// They must find each other through the only discovery seed, a non-voter with a fixed address.
func RunScattered(env Env) map[string]int {
	f := newFleet(env)
	f.policy.Voters, f.zones = 3, 1
	for range 4 {
		f.seeds = []string{f.provision().Addr}
	}
	f.machines[3].labels[policy.RankLabel] = "1"
	for range episodes {
		conf := f.awaitShape()
		f.moveMany(&conf)
	}
	f.awaitShape()
	// Wait until machine 3, the only one with a fixed address, is demoted to a non-voter. Then change the addresses of
	// all voters at once.
	f.pass(8 * election)
	for _, m := range f.machines[:3] {
		m.stop()
		m.Addr = f.newAddr()
	}
	f.awaitShape()
	return f.counts
}

func newFleet(env Env) *fleet {
	w := newWorld(env)
	w.fleet = &fleet{world: w, expect: 3, zones: 1 + w.draw.Pick(3)}
	w.fleet.policy = policy.Policy{
		Voters: 3 + 2*w.draw.Pick(2), StableAfter: 2 * election, UnfitAfter: 3 * election,
		DeadAfter: 12 * election,
	}
	return w.fleet
}

func (f *fleet) provision() *machine {
	m := f.newMachine()
	m.labels = map[string]string{policy.ZoneLabel: fmt.Sprint(f.draw.Pick(f.zones))}
	return m
}

// provisionSuccessor creates a machine to replace the given one. The new machine takes over the old address if other
// machines rely on that address for peer discovery.
func (f *fleet) provisionSuccessor(old *machine) {
	m := f.provision()
	m.Priority = old.Priority
	if slices.Contains(f.seeds, old.Addr) {
		m.Addr = old.Addr
	}
}

// moveMany restarts a random subset of the members at new addresses, or at each other's, after random delays. Members
// in the discovery seed list keep their addresses.
func (f *fleet) moveMany(conf *raft.Configuration) {
	movers := slices.DeleteFunc(f.shuffled(conf.Members()), func(m *machine) bool {
		return slices.Contains(f.seeds, m.Addr) || f.draw.Chance(0.2)
	})
	var free []string
	for _, m := range movers {
		m.stop()
		free = slices.Insert(free, f.draw.Pick(len(free)+1), m.Addr)
	}
	f.quietAt = f.Now() + 6*election + verdictDelay
	for i, m := range movers {
		m.Addr = free[i]
		if f.draw.Chance(0.5) {
			m.Addr = f.newAddr()
		}
		f.After(f.draw.Between(time.Millisecond, 6*election), m.start)
	}
	f.pass(6 * election)
}

// removeMember simulates an operator who removes a random member, sometimes during or after an outage of that member.
// It checks that the member is not added back automatically until its disk is wiped.
func (f *fleet) removeMember(conf *raft.Configuration) {
	m := f.shuffled(conf.Members())[0]
	if f.draw.Chance(0.5) {
		f.quietAt = f.Now() + 2*f.policy.DeadAfter + verdictDelay
		m.cutOff(2 * f.policy.DeadAfter)
		f.pass(2 * f.policy.DeadAfter)
		f.awaitShape()
	}
	f.pass(2 * election)
	f.quietAt = f.Now() + waitLimit
	if m != f.leader(0) && f.draw.Chance(0.3) {
		m.cutOff(6 * election)
	}
	remove := []message.Edit{{Kind: message.EditRemove, Peers: []raft.Peer{m.Peer}}}
	f.removed = m
	f.await(takesShape, "the operator's removal is committed", func() bool {
		l := f.awaitLeader(0)
		l.input(func(now time.Duration) { l.member.Change(now, 0, remove...) })
		_, member := l.state.Configuration.Peer(m.ID)
		return !member
	})
	f.storm(10)
	f.calm()
	f.pass(6 * election)
	f.removed = nil
	m.wipe(false)
}

// bootstrap starts five or seven machines at random times, amid partitions and restarts, and waits until all have
// started their members.
func (f *fleet) bootstrap() {
	all := [...]int{5, 7, 7}[f.draw.Pick(3)]
	for range all {
		m := f.provision()
		if f.witnesses && (m.index == 0 || m.index >= f.policy.Voters) {
			m.Priority = raft.Witness
		}
		f.seeds = append(f.seeds, m.Addr)
		f.After(f.draw.Between(time.Millisecond, 3*election), m.start)
	}
	f.seeds = f.seeds[:[...]int{0, 0, 2, 3, 5, all, all}[f.draw.Pick(7)]]
	if len(f.seeds) == 0 {
		f.count("uses a name")
		f.seeds = nil
	}
	if f.draw.Chance(0.3) {
		f.count("another group has used an address")
		f.reuseAddress()
	}
	f.manual = f.draw.Chance(0.3)
	if f.manual {
		f.count("needs an order")
		f.pass(12 * election)
	}
	f.stormy = true
	unsettled := func(m *machine) bool { return m.member == nil }
	split := f.draw.Chance(0.6)
	for i := 0; i < 3 && slices.ContainsFunc(f.machines, unsettled); i++ {
		if split {
			f.partition()
		}
		f.order(f.draw.Between(election, 12*election))
		f.order(f.draw.Between(election, 12*election))
		f.pass(f.draw.Between(6*election, 24*election))
	}
	f.calm()
	f.order(waitLimit)
	f.await(takesShape, "every member starts", func() bool {
		return !slices.ContainsFunc(f.machines, unsettled)
	})
	f.stranger, f.ordered = nil, false
}

// order simulates an operator who tells a random machine to bootstrap the group. It does nothing unless bootstrapping
// is manual. The instruction expires after d, or when the machine restarts.
func (f *fleet) order(d time.Duration) {
	if p := f.machines[f.draw.Pick(len(f.machines))].pilot; f.manual && p != nil {
		f.ordered, p.orderedUntil = true, f.Now()+d
	}
}

// resolve returns the addresses at which asker looks for peers. Without a fixed list, it simulates worst-case DNS,
// which returns only the first machine and those on asker's side of a partition.
func (f *fleet) resolve(asker *machine) (list []string) {
	if f.seeds != nil {
		return f.seeds
	}
	for i, m := range f.present() {
		if i == 0 || m.side == asker.side {
			list = append(list, m.Addr)
		}
	}
	return list
}

func (f *fleet) present() []*machine {
	return slices.DeleteFunc(slices.Clone(f.machines), func(m *machine) bool { return m.gone })
}

// disturb injects faults while the machines use Paxos to choose the initial voters. It may disconnect the proposer and
// restart all machines. A proposer that has just learned the result is always disconnected, unless faults are off.
func (f *fleet) disturb(proposer *machine) {
	_, chosen := proposer.pilot.agent.Settled()
	if !f.stormy || (!chosen && f.draw.Chance(0.9)) {
		return
	}
	proposer.cutOff(20 * election)
	if f.draw.Chance(0.5) {
		for _, m := range f.machines {
			m.restart()
		}
	}
}

func (f *fleet) partition() {
	for _, m := range f.machines {
		m.side = f.draw.Pick(2)
		f.Note(m.index, "is on side", uint64(m.side))
	}
}

func (f *fleet) partitions(*raft.Configuration) {
	for range 3 {
		f.partition()
		f.storm(25)
	}
}

// fleetFault is a fault that is injected into a healthy group. No such fault destroys a majority.
type fleetFault struct {
	name   string
	strike func(*fleet, *raft.Configuration)
}

var fleetFaults = []fleetFault{
	{"partitions", (*fleet).partitions},
	{"one long partition", func(f *fleet, _ *raft.Configuration) {
		f.partition()
		f.pass(20 * election)
	}},
	{"a voter dies, and then learners fail", func(f *fleet, conf *raft.Configuration) {
		dead := f.shuffled(conf.Voters)[0]
		dead.gone = true
		dead.stop()
		f.pass(4 * election)
		f.quietAt = f.Now() + verdictDelay
		for _, m := range f.shuffled(conf.Learners)[:f.draw.Pick(len(conf.Learners)+1)] {
			m.stop()
		}
		f.pass(14 * election)
		f.provisionSuccessor(dead)
	}},
	{"a voter is switched off while a learner waits", func(f *fleet, conf *raft.Configuration) {
		if len(conf.Learners) == 0 {
			return
		}
		old := f.shuffled(conf.Voters)[0]
		old.gone = true
		old.stop()
		f.checkRelieved(old)
		f.provisionSuccessor(old)
	}},
	{"a member moves", func(f *fleet, conf *raft.Configuration) {
		if m := f.shuffled(conf.Members())[0]; !slices.Contains(f.seeds, m.Addr) {
			m.stop()
			m.Addr = f.newAddr()
		}
	}},
	{"many members move", (*fleet).moveMany},
	{"a voter and all learners lose their disks", func(f *fleet, conf *raft.Configuration) {
		wiped := append(f.shuffled(conf.Learners), f.shuffled(conf.Voters)[0])
		apart := f.draw.Chance(0.5)
		for _, m := range wiped {
			// Sometimes partition the wiped machines from the rest. In that case turn off automatic bootstrap, because
			// the empty machines would otherwise form a second group.
			m.wipe(false)
			if apart {
				m.side, f.manual = 1, true
			}
			m.start()
		}
		f.pass(10 * election)
	}},
	{"the operator removes a member", (*fleet).removeMember},
	{"a backup is tried", (*fleet).tryBackup},
	{"fewer voters are wanted", func(f *fleet, _ *raft.Configuration) {
		wanted := f.policy.Voters
		f.pass(verdictDelay)
		f.policy.Voters -= 2
		f.pass(2 * election)
		f.policy.Voters = wanted
	}},
}
