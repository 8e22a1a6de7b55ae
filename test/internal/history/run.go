package history

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Result is the outcome of one randomized test run.
type Result struct {
	// Lines logs the operations, the results of commands and the membership changes, with their times.
	Lines []string
	// Failures has at most one failure for each checker.
	Failures []Failure
	// Counts says how often each operation took place, and how often each condition was checked.
	Counts map[string]int
}

// Failure is a violation that a checker has found.
type Failure struct{ Checker, Text string }

// verdictDelay is how long the system's health report may lag behind a fault or a recovery. docs/GUARANTEES.md bounds
// the lag at 9 election timeouts plus some round trips.
const verdictDelay = 10 * time.Second

// run is the state of one randomized test run.
type run struct {
	recorder
	Traits
	system System
	seed   uint64

	// directed is the system under test if that is a self-managing cluster, and otherwise nil. The fields from here to
	// run.effects apply only to such a cluster.
	directed  Directed
	directory *group
	// byID maps group IDs to groups. It includes the groups that the test has not matched to a client-visible name.
	byID  map[raft.GroupID]*group
	judge judge
	// latest is the most recent result of run.now, which uses it to return strictly increasing times.
	latest time.Duration
	// choices is the clients' source of randomness.
	choices dice
	// arrived maps each client write, identified by its number, to the group that applied it.
	arrived map[int]*group
	// commandsToRetry holds the create, delete and restore commands that have failed, and must be repeated.
	commandsToRetry []Command
	backups         []*call
	// moved is the time of the last membership change of any group.
	moved time.Time
	// changes carries committed membership changes, so that run.strikeMove can inject a fault right after one.
	changes chan change
	// target and victim are the group and the voter that faults currently focus on; see pickTarget.
	target *group
	victim *machine
	// settling is true while the test pauses mid-run for the cluster to recover. Voters need not be spread over the
	// zones during that time.
	settling bool
	// paused is true if the cluster's automatic repair might currently be paused.
	paused bool
	// failing is the replica that will panic at its next command.
	failing replica
	// panicked has the replicas that the test has made fail, by a panic or by a fault of their store.
	panicked map[replica]bool
	// broken is the group whose members all panic when they apply the value run.poison, or nil.
	broken *group
	poison int
	// hangs makes Apply block before an injected panic, until the machine stops or run.broken is cleared.
	hangs bool

	receiver dice
	// delivered holds the IDs of the state machine events that the test's consumer has accepted. rings holds the IDs of
	// the timer events seen so far.
	delivered, rings map[uint64]bool
	effects          effects

	machines []*machine
	groups   []*group // including deleted groups
	states   map[replica]*state
	// left is the set of replicas that the system has deleted at any time in this run.
	left map[replica]bool
	// addresses counts the network addresses assigned so far.
	addresses int
	badLinks  bool
	flawed    map[[2]*machine]transport.Link // the links that have faults
	lostVotes map[vote]bool
	vacated   []string // addresses that may be reused

	commands []*command // the commands in progress
	// operated is when the last test operation began.
	//
	// disturbed is when a machine last started, stopped, or lost or regained its network.
	//
	// harmed is when the test last decided that it could safely destroy a machine or a disk.
	//
	// busyUntil is the latest time at which a delayed request of a finished operator command can still arrive.
	operated, disturbed, harmed, busyUntil time.Time
}

type replica struct {
	id    raft.PeerID
	group raft.GroupID
}

// machine is the test's record of a machine's true state.
type machine struct {
	Machine
	up, cut, gone bool
	wiped         bool
	// changed is when the machine last booted, halted, was cut off or was reconnected.
	changed time.Time
	// restarts counts the machine's recent stops. It is reset after a long enough period without faults.
	restarts int

	frozenUntil time.Time
	// fullSince is when the disk ran out of room for a replica. It is zero while the disk has room.
	fullSince time.Time
	// troubled is true if the machine is down, or its links may have faults.
	troubled bool
	holdings map[*group]holding

	// closed is true once the operator has tried to move all replicas off the machine, successfully or not. retired is
	// true if that was meant to be permanent.
	closed, retired bool
	// drained is true after a successful command to move all replicas off the machine, until a command allows them
	// back.
	drained bool
	// retiredForSure is true once a command to take the machine out of service permanently has succeeded.
	retiredForSure bool
	// reopenedUntil is the latest time at which a command to allow replicas back on the machine may take effect.
	reopenedUntil time.Time

	// upgraded is true if the machine has ever run the new version.
	upgraded bool
	// mayRevert is true while the machine can safely be rolled back to the old version; see trackUpgrades.
	mayRevert bool
}

// group is the test's record of the true state of one Raft group. A group that is deleted and created again under the
// same name gets a new record.
type group struct {
	name raft.GroupID
	// alias is the name by which operators and clients address the group. It equals the group ID, unless the system
	// under test generates its own IDs.
	alias raft.GroupID
	// tag is prepended to every command written to this group, so that the commands of different groups can be told
	// apart.
	tag string
	// conf is the newest committed configuration.
	conf raft.Configuration

	// doomed is true if the group is allowed to disappear, normally because its deletion was requested. In a
	// self-managing cluster, a new, restored or recovered group may also disappear until a client's write has reached
	// it by name.
	doomed bool
	// deleted is true once a command to delete the group has succeeded.
	deleted bool
	// missed is true if the group may have outlived its deletion, because most of its voters were on unreachable,
	// decommissioned machines.
	missed bool
	// lateWrites are the writes that the group has acknowledged although they began after its deletion.
	lateWrites []*call

	writes       int
	acknowledged []string
	// refused are the commands that had the outcome raft.NotAppended.
	refused []string
	// undecidedSince is a lower bound on when the group's uncommitted membership change was proposed, or zero if none
	// is known.
	undecidedSince time.Time
}

// Play runs a seeded random sequence of faults and operator actions against the system that open returns. Call it under
// a virtual clock. The optional names select which operations to run, if the system implements [Directed].
func Play(seed uint64, open func(Program) System, only ...string) Result {
	r := newRun(seed, open)
	r.mu.Lock()
	defer r.mu.Unlock()

	d := newDice(seed, 0)
	r.setUp(d)
	clients, list := r.keepWriting, draw(d, r.Traits)
	if r.Disks {
		clients, list = r.keepAsking, drawWithDisks(seed, d, only)
	} else if r.Directed {
		clients, list = r.keepAsking, drawFew(seed, d, only)
	}
	writing, stopWriting := context.WithCancel(context.Background())
	r.spawn(func() { clients(writing, newDice(seed, 1)) })
	for i := uint64(0); r.Directed && i < readers; i++ {
		r.spawn(func() { r.keepReading(writing, newDice(seed, 2<<32+i)) })
	}
	if r.Atomic {
		r.spawn(func() { r.keepSpoiling(writing, newDice(seed, 3<<32)) })
		r.spawn(func() { r.keepClaiming(writing, newDice(seed, 30<<32)) })
		r.spawn(func() { r.keepRolling(writing, newDice(seed, 3<<32+1)) })
	}
	for i, o := range list {
		if len(r.Failures) > 0 {
			break
		}
		r.noteUndecided()
		// Give each operation its own random stream, so that skipping one does not change the random choices of the
		// others.
		own := newDice(seed, 2+uint64(i))
		r.logf("-- %s", o.name)
		if o.play(r, own) {
			r.Counts[o.name]++
		}
		if len(r.commands) > 0 && !own.oneIn(3) {
			// Pause only briefly, so that the next operation starts while an operator's command is still running.
			r.pause(own.upTo(1500 * time.Millisecond))
			continue
		}
		r.pause(own.pause())
		r.checkObstacleIsNamed()
		// If several machines are down or links are faulty, end some faults half of the time. Otherwise faults would
		// pile up, and the groups would rarely have a quorum.
		if (len(r.away()) > 1 || r.badLinks) && own.oneIn(2) {
			r.bringBack(own)
		}
		r.retryFailedCommands(own)
	}
	if r.Directed && len(r.Failures) == 0 {
		r.checkRepairCrossesACut(newDice(seed, 4<<32))
	}
	return r.finish(stopWriting)
}

func newRun(seed uint64, open func(Program) System) *run {
	r := &run{recorder: recorder{began: time.Now()}, seed: seed, states: map[replica]*state{}, left: map[replica]bool{},
		byID: map[raft.GroupID]*group{}, arrived: map[int]*group{}, lostVotes: map[vote]bool{},
		panicked: map[replica]bool{}, changes: make(chan change), choices: newDice(seed, 1<<32),
		receiver: newDice(seed, 1<<32+1), delivered: map[uint64]bool{}, rings: map[uint64]bool{}}
	r.judge = judge{records: map[raft.GroupID]record{}, writes: map[int]*call{},
		staleFor: verdictDelay + verdictDelay/2, Excuse: r.Excuse}
	r.effects = effects{items: map[int]bool{}, histories: map[string]*eventHistory{}}
	r.Counts = map[string]int{}
	r.system = open(r)
	r.Traits = r.system.Traits()
	if r.Directed {
		r.directed = r.system.(Directed)
	}
	return r
}

// finish ends the faults, and runs the final checks.
func (r *run) finish(stopWriting func()) Result {
	if !r.Directed || len(r.Failures) == 0 {
		r.checkEverythingEnds()
	}
	stopWriting()
	r.unlocked(r.background.Wait)
	if !r.Directed {
		r.checkNothingIsLost()
	} else if len(r.Failures) == 0 {
		r.checkEnd()
	}
	if r.Disks && len(r.Failures) == 0 {
		r.checkDisksInTheEnd()
	}
	return Result{slices.Clone(r.Lines), slices.Clone(r.Failures), r.Counts}
}

func (r *run) setUp(d dice) {
	for range 3 + d.IntN(4) {
		r.add(zones[len(r.machines)%len(zones)], d)
	}
	if r.Directed {
		r.foundDirectory()
		for _, name := range names[:len(names)-1] {
			r.retryCommand(Command{Verb: Create, Group: name}, 1, d)
		}
		r.pause(time.Second)
		return
	}
	for r.create(d); !r.Unattended && len(r.groups) < 3 && r.create(d); {
	}
}

func (r *run) machine(id raft.PeerID) *machine {
	return r.machines[slices.IndexFunc(r.machines, func(m *machine) bool { return m.ID == id })]
}

func (m *machine) exists() bool { return !m.gone }
func (m *machine) runs() bool   { return m.up && !m.gone }

// serves reports whether a machine could take a replica.
func (m *machine) serves() bool { return m.runs() && !m.cut && !m.closed }

func (r *run) live() []*group { return filter(r.groups, func(g *group) bool { return !g.doomed }) }

// dying returns the groups whose deletion has begun, and is not done.
func (r *run) dying() []*group {
	return filter(r.groups, func(g *group) bool { return g.doomed && !g.deleted })
}

// isWanted reports whether a group was created, and is not to be deleted.
func (g *group) isWanted() bool { return g.alias != "" && !g.doomed }

func (g *group) lists(id raft.PeerID) bool {
	_, member := g.conf.Peer(id)
	return member
}

// member returns machine m's member of g, or nil. A member of a different group with the same name does not count.
func (r *run) member(m *machine, g *group) *node.Node {
	if g == r.directory {
		return r.directed.Directory(m.ID)
	}
	if n := r.system.Member(m.ID, g.name); n != nil && n.Status().Configuration.Life == g.conf.Life {
		return n
	}
	return nil
}

// leader returns the member that leads in the latest term, or nil.
func (r *run) leader(g *group) (leader *node.Node) {
	for _, m := range r.machines {
		if n := r.member(m, g); n != nil && n.Status().Role == node.Leader &&
			(leader == nil || n.Status().Term > leader.Status().Term) {
			leader = n
		}
	}
	return leader
}

func filter[T any](all []T, keep func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !keep(v) })
}

func ids(machines []*machine) (list []raft.PeerID) {
	for _, m := range machines {
		list = append(list, m.ID)
	}
	return list
}

// dice is the seeded source of a test run's random choices.
type dice struct{ *rand.Rand }

func newDice(seed, stream uint64) dice { return dice{rand.New(rand.NewPCG(seed, stream))} }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d dice) upTo(limit time.Duration) time.Duration {
	return time.Duration(d.Int64N(limit.Milliseconds())) * time.Millisecond
}

// pause returns a random delay between two test operations. Short delays make the operations overlap. Longer ones let
// the health report catch up, and the longest let an autopilot declare a machine dead.
func (d dice) pause() time.Duration {
	return pick(d, []time.Duration{0, d.upTo(time.Second), d.upTo(time.Second),
		d.upTo(5 * time.Second), verdictDelay + d.upTo(3*time.Second), verdictDelay + d.upTo(20*time.Second)})
}

// pick returns a random element of list, or the zero value if list is empty.
func pick[T any](d dice, list []T) (chosen T) {
	if n := d.Uint32(); len(list) > 0 {
		return list[n%uint32(len(list))]
	}
	return chosen
}
