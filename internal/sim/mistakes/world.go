package mistakes

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

const (
	election  = time.Second
	heartbeat = election / 4
	episodes  = 3 // mistakes in a run
)

// Env is the virtual time of the simulator, its trace and its way to fail.
type Env struct {
	Seed     uint64
	Now      func() time.Duration
	After    func(time.Duration, func())
	RunUntil func(time.Duration)
	Note     func(machine int, what string, nums ...uint64)
	Fail     func(invariant, what string) // does not return
	Excuse   func(checkers.Excuse, bool) bool
}

// world is the machines, the network between them, and what their clients were told.
type world struct {
	Env
	draw      *swarm.Stream
	machines  []*machine
	peers     []raft.Peer // the list in every machine's options
	snapshots bool        // whether machines take any
	stormy    bool        // messages are lost and late, machines crash and are cut off
	united    bool        // all machines that run are of one group, and know it
	mayFound  bool        // the last mistake has emptied a machine without BootstrapNever
	forked    []*machine  // were recovered without a majority that lives on
	backup    snapshot
	fleet     *fleet // nil if there is an operator

	serial   uint64
	acked    map[uint64]uint64   // the life in which each command was acknowledged
	previous map[uint64]uint64   // the command that was applied before each one
	applied  map[position]uint64 // the last command up to each position
	counts   map[string]int

	wantedVersion uint32            // the one that is being rolled out
	needs         map[uint64]uint32 // the version that each command needs
	wantedKind    string            // of command, see schemas.go
	kinds         map[uint64]string // of each command
}

func newWorld(env Env) *world {
	w := &world{
		Env: env, draw: swarm.NewStream(env.Seed, 9000), counts: map[string]int{},
		acked: map[uint64]uint64{}, previous: map[uint64]uint64{}, applied: map[position]uint64{},
	}
	w.snapshots = w.draw.Chance(0.5)
	return w
}

// Run plays the operator of one seed, and returns how often each mistake and each outcome occurred.
func Run(env Env) map[string]int {
	w := newWorld(env)
	w.found()
	for range episodes {
		before := w.awaitLeader(0).member.Status().Configuration
		m := mistakes[w.draw.Pick(len(mistakes))]
		w.count(m.name)
		w.mayFound = false
		m.commit(w, &before)
		if !w.recover(&before) {
			return w.counts
		}
	}
	if conf := w.awaitWhole(0); len(conf.Voters) > 2 && w.draw.Chance(0.3) {
		w.count("rolls back")
		w.rollBack(&conf)
	}
	return w.counts
}

func (w *world) count(what string) {
	w.Note(0, "OPERATOR: "+what)
	w.counts[what]++
}

// found starts the group. Some begin in revision 0 and are upgraded; some lose their first leaders.
func (w *world) found() {
	older := w.draw.Chance(0.2)
	for range [...]int{1, 3, 3, 5}[w.draw.Pick(4)] {
		w.peers = append(w.peers, w.newMachine().Peer)
	}
	for _, m := range w.machines {
		m.older, m.fragile = older, w.draw.Chance(0.4)
		m.start()
	}
	if w.Seed%8 == 1 {
		w.pass(10 * election) // the others found the group without a first leader that is cut off
	}
	w.storm(3)
	w.calm()
	w.awaitWhole(0)
	w.backup = w.awaitLeader(0).cut()
	if older {
		w.count("upgrades")
		for _, m := range w.machines {
			m.older = false
			m.restart()
			w.pass(election)
		}
	}
	w.await(goesOn, "the group gets a life", func() bool {
		return !slices.ContainsFunc(w.machines, func(m *machine) bool { return m.life() == 0 })
	})
	w.awaitWhole(0)
}

func (w *world) newMachine() *machine {
	m := &machine{w: w, index: len(w.machines), answered: map[raft.PeerID]time.Duration{}}
	m.ID, m.Addr = raft.PeerID(fmt.Sprint("m", m.index)), w.newAddr()
	w.machines = append(w.machines, m)
	return m
}

func (w *world) newAddr() string {
	w.serial++
	return fmt.Sprintf("host%d:1", w.serial)
}

func (w *world) machine(id raft.PeerID) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.ID == id })]
}

// running returns the machines that are up.
func (w *world) running() []*machine {
	down := func(m *machine) bool { return m.member == nil }
	return slices.DeleteFunc(slices.Clone(w.machines), down)
}

// shuffled returns the machines of these peers in a random order.
func (w *world) shuffled(peers []raft.Peer) (list []*machine) {
	for i, p := range peers {
		list = slices.Insert(list, w.draw.Pick(i+1), w.machine(p.ID))
	}
	return list
}

// leader returns the leader with the highest term in a life, or in any if that is 0; nil: none.
func (w *world) leader(life uint64) (best *machine) {
	for _, m := range w.running() {
		if m.situation.Role == core.Leader && (life == 0 || m.life() == life) &&
			(best == nil || m.situation.Term > best.situation.Term) {
			best = m
		}
	}
	return best
}

// reach returns the running machine at an address, if another one can reach it.
func (w *world) reach(from *machine, addr string) *machine {
	for _, to := range w.machines {
		if to.Addr == addr && to.member != nil && w.connected(from, to) {
			return to
		}
	}
	return nil
}

func (w *world) connected(a, b *machine) bool {
	return a.side == b.side && max(a.cutUntil, b.cutUntil) <= w.Now()
}

// travel calls arrive after the delay of the network, unless the message is lost.
func (w *world) travel(arrive func()) {
	delay := 5 * time.Millisecond
	if w.stormy && w.draw.Chance(0.05) {
		return
	}
	if w.stormy && w.draw.Chance(0.05) {
		delay = w.draw.Between(delay, election)
	}
	w.After(delay, arrive)
}

func (w *world) send(from *machine, msg *raft.Message) {
	w.checkOffered(from, msg)
	addr, _ := from.member.Destination(msg)
	data := transport.Encode(nil, msg)
	w.travel(func() {
		if to := w.reach(from, addr); to != nil {
			decoded, err := transport.Decode(data)
			w.check(err == nil, "codec", "decode: %v", err)
			if _, ok := decoded.Body.(*message.HeartbeatReply); ok {
				to.answered[from.ID] = w.Now()
			}
			to.input(func(now time.Duration) { to.member.Receive(now, decoded) })
			w.checkUnited(to)
		}
	})
}

// pass lets time pass while clients write to any machine that runs.
func (w *world) pass(d time.Duration) {
	for end := w.Now() + d; w.Now() < end; w.RunUntil(min(end, w.Now()+heartbeat)) {
		up := w.running()
		if len(up) == 0 {
			continue
		}
		switch m := up[w.draw.Pick(len(up))]; {
		case !w.stormy || w.draw.Chance(0.9):
			m.write()
		case w.draw.Chance(0.5):
			m.restart()
		default:
			m.cutOff(3 * election)
		}
	}
}

// storm lets up to so many election timeouts pass, with faults until calm is called.
func (w *world) storm(timeouts time.Duration) {
	w.stormy = true
	w.pass(time.Duration(w.draw.Unit() * float64(timeouts*election)))
}

// calm ends the faults, and starts every machine that was not taken away.
func (w *world) calm() {
	w.stormy = false
	for _, m := range w.machines {
		m.cutUntil, m.side, m.fragile = 0, 0, false
		m.start()
	}
}
