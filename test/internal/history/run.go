package history

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// Result is what happened in a history.
type Result struct {
	Lines    []string       // operations, results of commands and changes of members, with their times
	Failures []Failure      // at most one for each checker
	Counts   map[string]int // of the operations that took place, and of what was checked
}

// Failure is a promise that was broken.
type Failure struct{ Checker, Text string }

// lateness is how long the verdict on health may be wrong after a fault or a recovery: 9 election
// timeouts and some round trips, by docs/ASSUMPTIONS.md.
const lateness = 10 * time.Second

// run is one history in progress. Every goroutine holds mu, except while it waits.
type run struct {
	mu sync.Mutex
	Result
	Traits
	system System
	began  time.Time

	// These are for a [Directed] system.
	directed  Directed
	directory *group
	byID      map[raft.GroupID]*group // also those that have no name yet, or never get one
	judge     judge
	latest    time.Duration  // see now
	choices   dice           // of the clients
	arrived   map[int]*group // where each item was applied
	owed      []Command      // they have failed, and must be repeated
	backups   []*call
	moved     time.Time   // when the members of a group last changed
	changes   chan change // see strikeMove
	target    *group      // see aim
	victim    *machine
	settling  bool    // the groups need not be spread over the zones
	paused    bool    // repair may be
	failing   replica // it panics at its next command
	panicked  map[replica]bool
	broken    *group // all its members panic at the item poison
	poison    int
	hangs     bool // they first hang, until they are stopped or the group is no longer broken

	receiver         dice
	delivered, rings map[uint64]bool // by the ids of events
	effects          effects

	machines  []*machine
	groups    []*group // also the deleted ones
	states    map[replica]*state
	left      map[replica]bool // the system has deleted it at some time
	addresses int              // how many were given out
	badLinks  bool
	flawed    map[[2]*machine]transport.Link // the links that are not sound
	lostVotes map[vote]bool
	vacated   []string // addresses that may be given out again

	commands   []*command // that run
	background sync.WaitGroup
	// These are when the last operation began, when a machine last changed, when one was last harmed
	// for good, and when the last request of the commands that have ended arrives.
	operated, disturbed, harmed, busyUntil time.Time
}

type replica struct {
	id    raft.PeerID
	group raft.GroupID
}

// machine is the truth about a machine.
type machine struct {
	Machine
	up, cut, gone bool
	wiped         bool      // ever
	changed       time.Time // when it last booted, halted, was cut off or reconnected

	frozenUntil time.Time
	troubled    bool // it is down, or its links may be
	holdings    map[*group]holding

	closed, retired bool      // a command to that end was given, whatever came of it
	drained         bool      // that command is done, and none has been given that ends the drain
	retiredForSure  bool      // a retirement is done
	reopenedUntil   time.Time // a command that ends its drain may take effect until then

	upgraded  bool // ever
	mayRevert bool // see check_runs.go
}

// group is the truth about one life of a group.
type group struct {
	name raft.GroupID
	// alias is the name that commands and clients use. Only in a [Directed] system is it another.
	alias raft.GroupID
	tag   string             // begins each of its commands
	conf  raft.Configuration // the newest that is committed

	// doomed: a command to delete it was given. In a [Directed] system, no write has shown since then,
	// or since its founding, restore or recovery, that it has a name.
	doomed  bool
	deleted bool // that command is done
	missed  bool // most of its voters were retired, and out of reach then

	writes         int
	acknowledged   []string
	refused        []string  // they had the outcome raft.NotAppended
	undecidedSince time.Time // a configuration was seen that was not committed; see noteUndecided
}

// Play plays the history of a seed on the system that open returns. Call it in virtual time. For a
// [Directed] system, only may name the operations to draw from.
func Play(seed uint64, open func(Program) System, only ...string) Result {
	r := newRun(seed, open)
	r.mu.Lock()
	defer r.mu.Unlock()

	d := newDice(seed, 0)
	r.setUp(d)
	clients, list := r.keepWriting, draw(d, r.Traits)
	if r.Directed {
		clients, list = r.keepAsking, drawFew(seed, d, only)
	}
	writing, stopWriting := context.WithCancel(context.Background())
	r.spawn(func() { clients(writing, newDice(seed, 1)) })
	for i := uint64(0); r.Directed && i < readers; i++ {
		r.spawn(func() { r.keepReading(writing, newDice(seed, 2<<32+i)) })
	}
	if r.Atomic {
		r.spawn(func() { r.keepSpoiling(writing, newDice(seed, 3<<32)) })
	}
	for i, o := range list {
		if len(r.Failures) > 0 {
			break
		}
		r.noteUndecided()
		own := newDice(seed, 2+uint64(i)) // so that one that is left out does not shift the others
		if r.logf("-- %s", o.name); o.play(r, own) {
			r.Counts[o.name]++
		}
		if len(r.commands) > 0 && !own.oneIn(3) {
			r.pause(own.upTo(1500 * time.Millisecond)) // the next operation meets the command
			continue
		}
		r.pause(own.pause())
		r.checkObstacleIsNamed()
		if (len(r.away()) > 1 || r.badLinks) && own.oneIn(2) { // or most of the time has no quorums
			r.bringBack(own)
		}
		r.repeatOwed(own)
	}
	return r.finish(stopWriting)
}

func newRun(seed uint64, open func(Program) System) *run {
	r := &run{began: time.Now(), states: map[replica]*state{}, left: map[replica]bool{},
		byID: map[raft.GroupID]*group{}, arrived: map[int]*group{}, lostVotes: map[vote]bool{},
		panicked: map[replica]bool{}, changes: make(chan change), choices: newDice(seed, 1<<32),
		receiver: newDice(seed, 1<<32+1), delivered: map[uint64]bool{}, rings: map[uint64]bool{}}
	r.judge = judge{records: map[raft.GroupID]record{}, writes: map[int]*call{},
		staleFor: lateness + lateness/2, Excuse: r.Excuse}
	r.effects = effects{items: map[int]bool{}, histories: map[string]*course{}}
	r.Counts = map[string]int{}
	r.system = open(r)
	if r.Traits = r.system.Traits(); r.Directed {
		r.directed = r.system.(Directed)
	}
	return r
}

// finish ends the faults, and checks the end.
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
	return Result{slices.Clone(r.Lines), slices.Clone(r.Failures), r.Counts}
}

func (r *run) setUp(d dice) {
	for range 3 + d.IntN(4) {
		r.add(zones[len(r.machines)%len(zones)], d)
	}
	if r.Directed {
		r.foundDirectory()
		for _, name := range names[:len(names)-1] {
			r.insist(Command{Verb: Create, Group: name}, 1, d)
		}
		r.pause(time.Second)
		return
	}
	for r.create(d); !r.Unattended && len(r.groups) < 3 && r.create(d); {
	}
}

func (r *run) logf(format string, args ...any) {
	r.Lines = append(r.Lines,
		fmt.Sprintf("%8.3f ", time.Since(r.began).Seconds())+fmt.Sprintf(format, args...))
}

func (r *run) failf(checker, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	r.logf("FAILED %s: %s", checker, text)
	if !r.hasFailed(checker) {
		r.Failures = append(r.Failures, Failure{checker, text})
	}
}

func (r *run) hasFailed(checker string) bool {
	return slices.ContainsFunc(r.Failures, func(f Failure) bool { return f.Checker == checker })
}

func (r *run) unlocked(f func()) {
	r.mu.Unlock()
	defer r.mu.Lock()
	f()
}

func (r *run) spawn(f func()) {
	r.background.Go(func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		f()
	})
}

func (r *run) pause(d time.Duration) { r.unlocked(func() { <-time.After(d) }) }

// await reports whether a condition holds within some time.
func (r *run) await(limit time.Duration, holds func() bool) bool {
	for end := time.Now().Add(limit); !holds(); r.pause(250 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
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

// member returns the member of this life of a group on a machine, or nil.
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

// dice draws the choices of a history.
type dice struct{ *rand.Rand }

func newDice(seed, stream uint64) dice { return dice{rand.New(rand.NewPCG(seed, stream))} }

func (d dice) oneIn(n int) bool { return d.IntN(n) == 0 }

func (d dice) upTo(limit time.Duration) time.Duration {
	return time.Duration(d.Int64N(limit.Milliseconds())) * time.Millisecond
}

// pause returns the time between two operations: they overlap, or the verdict has formed, or an
// autopilot has taken a machine for dead.
func (d dice) pause() time.Duration {
	return pick(d, []time.Duration{0, d.upTo(time.Second), d.upTo(time.Second),
		d.upTo(5 * time.Second), lateness + d.upTo(3*time.Second), lateness + d.upTo(20*time.Second)})
}

// pick returns one of a list, or zero if that is empty.
func pick[T any](d dice, list []T) (chosen T) {
	if n := d.Uint32(); len(list) > 0 {
		return list[n%uint32(len(list))]
	}
	return chosen
}
