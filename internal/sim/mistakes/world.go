package mistakes

import (
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/bootstrap"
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
	episodes  = 3 // the number of mistakes or faults in a run
)

// Env gives a run access to the simulator's virtual time and trace, and lets it report a failure.
type Env struct {
	Seed     uint64
	Now      func() time.Duration
	After    func(time.Duration, func())
	RunUntil func(time.Duration)
	Note     func(machine int, what string, nums ...uint64)
	// HashMessage adds an encoded message to the hash of the trace.
	HashMessage func(data []byte)
	Fail        func(invariant, what string) // does not return
	Excuse      func(checkers.Excuse, bool) bool
	// RememberCommit makes the members store their commit indexes, and start with them.
	RememberCommit bool
}

// world has the machines, the network between them, and the commands that were acknowledged to clients.
type world struct {
	Env
	draw *swarm.Stream
	// modes draws the machines' bootstrap modes.
	modes    *swarm.Stream
	machines []*machine
	// peers is the list of initial peers in every machine's options.
	peers []raft.Peer
	// snapshots is true if machines take snapshots periodically.
	snapshots bool
	// stormy is true while messages are lost and delayed, and machines crash and are cut off.
	stormy bool
	// united is set once all running machines have joined the same group. From then on the run fails if one of them
	// rejects another as belonging to a different group.
	united bool
	// mayBootstrap tolerates the accidental bootstrap of a second group. It is set when the operator has just wiped a
	// machine, and has left BootstrapIfEmpty on.
	mayBootstrap bool
	// forked lists the machines that were forcibly recovered with ResetPeers while the old majority still existed.
	// Their log may differ from that majority's.
	forked []*machine
	// losesRecoveryNews makes the network lose each message that tells a member of a forced recovery without it.
	losesRecoveryNews bool
	backup            snapshot
	// fleet is the state of scenarios with automatic membership management (package autopilot). It is nil in other
	// scenarios.
	fleet *fleet
	// recoveries is nil unless the operator has recovered each survivor; see recoveries.go.
	recoveries *recoveries
	// neighbor is another deployment on the same network, or nil. isCopy is true if this one was cloned from it; see
	// neighbors.go.
	neighbor *world
	isCopy   bool

	serial uint64
	// acked maps each acknowledged command to its group, identified by the random ID that the group got at bootstrap.
	acked map[uint64]uint64
	// previous maps each command to the command that was applied before it.
	previous map[uint64]uint64
	// applied holds the command applied at each log index. Diverged copies of the group are tracked separately.
	applied map[position]uint64
	counts  map[string]int

	// wantedVersion is the version that is being rolled out.
	wantedVersion uint32
	// needs maps a command's ID to the minimum application version that can execute it.
	needs map[uint64]uint32
	// wantedKind is the new command type that the current application upgrade introduces; see schemas.go.
	wantedKind string
	// kinds maps a command's ID to its command type, a single letter; see schemas.go.
	kinds map[uint64]string
}

func newWorld(env Env) *world {
	w := &world{
		Env: env, draw: swarm.NewStream(env.Seed, 9000), modes: swarm.NewStream(env.Seed, 9053), counts: map[string]int{},
		acked: map[uint64]uint64{}, previous: map[uint64]uint64{}, applied: map[position]uint64{},
	}
	w.snapshots = w.draw.Chance(0.5)
	return w
}

// Run simulates the operator's mistakes for one seed, and returns how often each mistake and each outcome occurred.
func Run(env Env) map[string]int {
	w := newWorld(env)
	w.bootstrap()
	for range episodes {
		before := w.awaitLeader(0).member.Status().Configuration
		m := mistakes[w.draw.Pick(len(mistakes))]
		w.count(m.name)
		w.mayBootstrap = false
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

// bootstrap starts the group. Some seeds start with the oldest wire protocol and then upgrade it. Some disconnect newly
// elected leaders.
func (w *world) bootstrap() {
	older := w.draw.Chance(0.2)
	for range [...]int{1, 3, 3, 5}[w.draw.Pick(4)] {
		w.peers = append(w.peers, w.newMachine().Peer)
	}
	for _, m := range w.machines {
		m.older, m.fragile = older, w.draw.Chance(0.4)
		m.start()
	}
	if w.Seed%8 == 1 {
		// Delay the random faults, to leave time to replace leaders that are disconnected right after their election.
		w.pass(10 * election)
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
	w.await(makesProgress, "the group gets a life", func() bool {
		return !slices.ContainsFunc(w.machines, func(m *machine) bool { return m.life() == 0 })
	})
	w.awaitWhole(0)
}

func (w *world) newMachine() *machine {
	m := &machine{w: w, index: len(w.machines), mode: bootstrap.IfEmpty, answered: map[raft.PeerID]time.Duration{}}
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

// leader returns the running leader with the highest term, or nil. A nonzero argument selects a group by the random ID
// that it got at bootstrap.
func (w *world) leader(life uint64) (best *machine) {
	for _, m := range w.running() {
		if m.situation.Role == core.Leader && (life == 0 || m.life() == life) &&
			(best == nil || m.situation.Term > best.situation.Term) {
			best = m
		}
	}
	return best
}

// reach returns the running machine at addr. It returns nil if there is none, or if a network fault separates it from
// the sender.
func (w *world) reach(from *machine, addr string) *machine {
	for _, to := range w.machines {
		if to.Addr == addr && to.member != nil && w.connected(from, to) {
			return to
		}
	}
	if w.neighbor != nil && from.w == w {
		return w.neighbor.reach(from, addr)
	}
	return nil
}

func (w *world) connected(a, b *machine) bool {
	return a.side == b.side && max(a.cutUntil, b.cutUntil) <= w.Now()
}

// travel simulates sending a message: it runs the callback after a network delay, or never if the message is lost.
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
	w.checkDialed(from, addr)
	if hello, ok := msg.Body.(*message.Hello); ok && hello.Recovery.Index != 0 && w.losesRecoveryNews {
		return
	}
	data := transport.Encode(nil, msg)
	w.HashMessage(data)
	w.travel(func() {
		if to := w.reach(from, addr); to != nil {
			decoded, err := transport.Decode(data)
			w.check(err == nil, "codec", "decode: %v", err)
			if _, ok := decoded.Body.(*message.HeartbeatReply); ok {
				to.answered[from.ID] = w.Now()
			}
			to.input(func(now time.Duration) { to.member.Receive(now, decoded) })
			w.checkUnited(to)
			w.checkOwnDeployment(from, to)
		}
	})
}

// pass advances the time by d while clients write to random running machines. If random faults are on, it also restarts
// and disconnects machines.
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

// storm turns random faults on, and runs for a random time of up to the given number of election timeouts. The faults
// continue until calm is called.
func (w *world) storm(timeouts time.Duration) {
	w.stormy = true
	w.pass(time.Duration(w.draw.Unit() * float64(timeouts*election)))
}

// calm ends the faults, and starts every machine that is not gone permanently.
func (w *world) calm() {
	w.stormy = false
	for _, m := range w.machines {
		m.cutUntil, m.side, m.fragile = 0, 0, false
		m.start()
	}
}
