package others

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// world is a group in which about half of the members run etcd's library and the others ours, with
// everything that happens to it. One seed decides all of it.
type world struct {
	rand     *rand.Rand
	now      time.Duration
	machines []*machine
	inFlight []flight
	due      []flight // those that arrive now
	faults   faults
	defect   defect
	history  history
	commands int // proposed so far
	log      func(format string, args ...any)
}

// machine is where a member runs.
type machine struct {
	id        raft.PeerID
	etcd      bool
	member    member // nil: it is down
	disk      stored // while it is down
	starts    uint64
	restartAt time.Duration
	syncAt    time.Duration // when its disk finishes what it writes
}

// flight is a message on its way.
type flight struct {
	link
	at  time.Duration // when it arrives
	msg any
}

// link is one direction between two members.
type link struct{ from, to raft.PeerID }

// faults is how bad a world is. Probabilities are per message, or per millisecond.
type faults struct {
	loss, repeat, late float64       // of a message
	partition, heal    float64       // of the network
	crash              float64       // of a member
	diskDelay          time.Duration // at most
	transfer           float64       // of leadership, as a user asks for it
	cut                map[link]bool
}

// defect is planted into a world to prove that its checks can fail.
type defect struct {
	restart func(disk *stored) // changes what a member of ours finds on its disk
	// deliver may change a message that arrives, and reports whether it arrives.
	deliver func(w *world, f *flight) bool
}

const (
	step         = time.Millisecond
	troubledTime = 3 * time.Second
	// healingTime is how long a group may take, once all faults have ended, to elect a leader, commit
	// a new command and apply everything everywhere.
	healingTime = 20 * electionTimeout
)

// run lets a world pass, and returns what went wrong: nil if nothing did. It is called by one test
// at a time, because the random numbers of etcd's library are those of the process.
func run(t *testing.T, seed uint64, d defect, log func(string, ...any)) (h *history, err error) {
	cryptotest.SetGlobalRandom(t, seed)
	w := newWorld(seed, d, log)
	defer func() { // both libraries panic when they find a contradiction
		if p := recover(); p != nil {
			h, err = &w.history, fmt.Errorf("at %v: panic: %v", w.now, p)
		}
	}()
	for w.now < troubledTime && w.history.failure == nil {
		w.trouble()
		w.pass()
	}
	w.end()
	for begin := w.now; w.history.failure == nil && !w.settled(); {
		if w.now-begin > healingTime {
			w.history.fail("%v after all faults ended, no new command is applied everywhere", healingTime)
		}
		w.pass()
	}
	if w.history.failure != nil {
		return &w.history, fmt.Errorf("at %v: %w", w.now, w.history.failure)
	}
	return &w.history, nil
}

func newWorld(seed uint64, d defect, log func(string, ...any)) *world {
	r := rand.New(rand.NewPCG(seed, 0))
	w := &world{rand: r, defect: d, log: log, history: newHistory()}
	rate := func(most float64) float64 { // a third of the worlds has no faults of a kind
		return max(0, most*(1.5*r.Float64()-0.5))
	}
	w.faults = faults{
		loss: rate(0.2), repeat: rate(0.2), late: rate(0.2),
		partition: rate(0.03), heal: 0.002 + 0.01*r.Float64(), crash: rate(0.006),
		diskDelay: time.Duration(rate(30)) * time.Millisecond, transfer: rate(0.005),
		cut: map[link]bool{},
	}
	members := 2 + r.IntN(5)
	first := r.IntN(2) // of an odd number of members, either library may have one more
	disk := logOf(group(members))
	for i, p := range group(members).Voters {
		m := &machine{id: p.ID, etcd: i%2 == first, disk: disk}
		w.machines = append(w.machines, m)
		w.start(m)
	}
	return w
}

func (w *world) machine(id raft.PeerID) *machine { return w.machines[number(id)-1] }

// isEtcd implements [host].
func (w *world) isEtcd(id raft.PeerID) bool { return w.machine(id).etcd }

// apply implements [host].
func (w *world) apply(at raft.PeerID, e raft.Entry) {
	w.log("%v %s applies %v: %q", w.now, at, e.ID(), e.Data)
	w.history.apply(at, e)
}

// send implements [host].
func (w *world) send(from, to raft.PeerID, msg any) {
	f := flight{link: link{from, to}, msg: msg}
	copies := 1
	if w.rand.Float64() < w.faults.repeat {
		copies = 2
	}
	for range copies {
		f.at = w.now + step + time.Duration(w.rand.IntN(3))*step
		if w.rand.Float64() < w.faults.late {
			f.at += time.Duration(w.rand.Int64N(int64(3 * electionTimeout)))
		}
		if w.rand.Float64() >= w.faults.loss {
			w.inFlight = append(w.inFlight, f)
		}
	}
}

// pass lets one step of time pass.
func (w *world) pass() {
	w.now += step
	w.deliver()
	for _, m := range w.machines {
		if m.member == nil {
			if w.now >= m.restartAt {
				w.start(m)
			}
			continue
		}
		m.member.tick(w.now)
		if w.now >= m.syncAt {
			m.member.sync(w.now)
			m.syncAt = w.now + time.Duration(w.rand.Int64N(int64(w.faults.diskDelay)+1))
		}
		w.observe(m)
	}
	if leaders := w.leaders(); len(leaders) > 0 && w.rand.IntN(5) == 0 {
		w.commands++
		leader := leaders[w.rand.IntN(len(leaders))]
		leader.member.propose(w.now, fmt.Appendf(nil, "command %d", w.commands))
	}
}

// deliver brings the messages that arrive now.
func (w *world) deliver() {
	w.due = w.due[:0]
	w.inFlight = slices.DeleteFunc(w.inFlight, func(f flight) bool {
		if f.at <= w.now {
			w.due = append(w.due, f)
		}
		return f.at <= w.now
	})
	for _, f := range w.due {
		to := w.machine(f.to)
		if to.member == nil || w.faults.cut[f.link] ||
			(w.defect.deliver != nil && !w.defect.deliver(w, &f)) {
			continue
		}
		w.log("%v %s receives from %s: %s", w.now, f.to, f.from, readable{f.msg})
		to.member.receive(w.now, f.msg)
		w.observe(to)
	}
}

func (w *world) start(m *machine) {
	m.starts++
	if m.starts > 1 && w.defect.restart != nil && !m.etcd {
		w.defect.restart(&m.disk)
	}
	w.log("%v %s starts (etcd: %v), term %d, vote %q, %d entries", w.now, m.id, m.etcd,
		m.disk.hard.Term, m.disk.hard.Vote, len(m.disk.log))
	w.history.restart(m.id)
	if m.etcd {
		w.history.applied[m.id] = 1 // it has the first entry as a snapshot
		m.member = startEtcd(w.now, m.id, m.disk, w)
	} else {
		m.member = startOurs(w.now, m.id, w.rand.Uint64()>>16, m.disk, w)
	}
}

func (w *world) crash(m *machine) {
	w.log("%v %s crashes", w.now, m.id)
	m.disk, m.member = m.member.crash(w.rand.IntN(4)), nil
	m.restartAt = w.now + time.Duration(w.rand.Int64N(int64(5*electionTimeout)))
	for _, other := range w.machines {
		if other.member != nil && w.rand.IntN(2) == 0 {
			other.member.lostConnection(w.now, m.id)
		}
	}
}

// trouble draws what goes wrong now.
func (w *world) trouble() {
	f := &w.faults
	if w.rand.Float64() < f.partition {
		w.partition()
		w.log("%v links are cut: %v", w.now, f.cut)
	}
	if w.rand.Float64() < f.heal && len(f.cut) > 0 {
		clear(f.cut)
		w.log("%v all links are back", w.now)
	}
	if w.rand.Float64() < f.crash {
		victim, power := w.victim(), w.rand.IntN(3) > 0 // or the power of all machines fails
		for _, m := range w.machines {
			if m.member != nil && (m == victim || !power) {
				w.crash(m)
			}
		}
	}
	if w.rand.Float64() < f.transfer {
		for _, m := range w.leaders() {
			if to := w.anyone(); to != m {
				w.log("%v %s is asked to hand leadership to %s", w.now, m.id, to.id)
				m.member.transfer(w.now, to.id)
			}
		}
	}
}

// partition cuts links: from one member to another, from one member to all, or from some members
// to the rest. In half of the cases it cuts them in both directions.
func (w *world) partition() {
	kind, both := w.rand.IntN(3), w.rand.IntN(2) == 0
	victim, other, side := w.victim(), w.anyone(), w.rand.Uint64()
	for i, from := range w.machines {
		for k, to := range w.machines {
			cut := false
			switch kind {
			case 0:
				cut = from == victim && to == other
			case 1:
				cut = from == victim
			case 2:
				cut = side>>i&1 == 1 && side>>k&1 == 0
			}
			if cut {
				w.faults.cut[link{from.id, to.id}] = true
			}
			if cut && both {
				w.faults.cut[link{to.id, from.id}] = true
			}
		}
	}
}

// victim returns a leader in half of the cases: what happens to it has the most consequences.
func (w *world) victim() *machine {
	if leaders := w.leaders(); len(leaders) > 0 && w.rand.IntN(2) == 0 {
		return leaders[0]
	}
	return w.anyone()
}

func (w *world) anyone() *machine { return w.machines[w.rand.IntN(len(w.machines))] }

// leaders returns the members that believe that they lead.
func (w *world) leaders() (list []*machine) {
	for _, m := range w.machines {
		if m.member == nil {
			continue
		}
		if _, leads := m.member.leads(); leads {
			list = append(list, m)
		}
	}
	return list
}

// observe checks what a member has just become.
func (w *world) observe(m *machine) {
	if term, leads := m.member.leads(); leads {
		w.history.lead(m.id, term, m.etcd)
	}
}

// end ends all faults.
func (w *world) end() {
	w.log("%v all faults end", w.now)
	w.faults = faults{}
	for _, m := range w.machines {
		m.restartAt, m.syncAt = w.now, w.now
	}
	w.history.settledFrom = len(w.history.entries)
}

// settled reports whether a command was committed since all faults ended, and every member has
// applied every entry.
func (w *world) settled() bool {
	h := &w.history
	for _, m := range w.machines {
		if m.member == nil || int(h.applied[m.id]) < len(h.entries) {
			return false
		}
	}
	return slices.ContainsFunc(h.entries[h.settledFrom:], func(e raft.Entry) bool {
		return e.Kind == raft.EntryCommand
	})
}

// readable prints a message, but only if somebody reads it.
type readable struct{ msg any }

// String implements [fmt.Stringer].
func (r readable) String() string {
	if m, ok := r.msg.(raft.Message); ok {
		return fmt.Sprintf("term %d %T%+v", m.Term, m.Body, m.Body)
	}
	return fmt.Sprint(r.msg)
}
