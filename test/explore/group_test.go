package explore

import (
	"strings"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// ids are the members that a world may have. The first three found the group.
var ids = [...]raft.PeerID{"a", "b", "c", "d"}

func peer(id raft.PeerID) raft.Peer { return raft.Peer{ID: id, Addr: string(id) + ":1"} }

const (
	maxTerm  = 6  // of any world without forks
	maxSteps = 36 // at least the number of allSteps without a kind, which come first
)

// situation is a state of the whole group: what the search visits.
type situation struct {
	members [len(ids)]int32 // numbers of states
	late    int32           // the number of a message that is kept back; 0: none
	past    past
}

// spent says how often each of allSteps has happened, if the world limits that.
type spent [maxSteps]uint8

// position is a situation with its members, and with what it took to get there.
type position struct {
	situation
	states [len(ids)]*state
	spent  spent
	fault  string // what the last move has violated; empty: nothing
}

// explorer moves about in one world.
type explorer struct {
	*world
	states   *states
	safety   *safety
	liveness liveness
}

func newExplorer(w *world) *explorer {
	e := &explorer{world: w, states: newStates(), safety: newSafety(), liveness: liveness{}}
	e.states.keepsLate = w.steps[arriveLate] > 0
	return e
}

// begin returns the position at which the search begins.
func (e *explorer) begin() (position, error) {
	return e.follow(e.firstStart(), parseScript(e.prefix), func(string, *position) {})
}

func firstIncarnation(id raft.PeerID) uint64 { return 10 * uint64(id[0]) }

// firstStart returns the members as they are started for the first time.
func (e *explorer) firstStart() (p position) {
	first := raft.Configuration{Voters: []raft.Peer{peer("a"), peer("b"), peer("c")}}
	if strings.Contains(e.witnesses, "c") {
		first.Voters[2] = witness("c")
	}
	first = message.WithOrigin(first)
	for i, id := range ids[:e.members] {
		o := &options{neverFounds: id != "a" && !e.allMayFound, leases: e.leases}
		o.witness = strings.Contains(e.witnesses, string(id))
		o.followerCommit, o.lateVotes = e.followerCommit, e.lateVotes
		o.forks = e.forks
		o.noRelay, o.forwardOnly = e.noRelay, strings.Contains(e.forwardOnly, string(id))
		if first.IsVoter(id) {
			o.peers = first
		}
		m := &machine{id: id, options: o, now: epoch, disk: newDisk(firstIncarnation(id), o.peers)}
		m.start()
		e.put(&p, i, e.states.freeze(m))
	}
	return p
}

// put replaces a member, and checks its new state.
func (e *explorer) put(p *position, i int, s *state) {
	if p.states[i] == s || p.fault != "" {
		return
	}
	if e.forks {
		p.fault = p.past.forks.observe(p.states[i], s)
	} else {
		p.fault = e.safety.observe(&p.past, i, s)
	}
	p.states[i], p.members[i] = s, s.number
}

// check returns what is wrong with a position, beyond what the move to it has shown.
func (e *explorer) check(p *position) string {
	if p.fault != "" {
		return p.fault
	}
	if e.forks && e.safetyOnly {
		return ""
	}
	if e.forks {
		return e.liveness.checkForks(p.states[:e.members])
	}
	members, committed := p.states[:e.members], e.safety.histories[p.past.committed]
	if fault := e.safety.checkReads(members, committed); fault != "" || e.safetyOnly {
		return fault
	}
	if fault := e.liveness.check(members, committed); fault != "" || !e.cutLink {
		return fault
	}
	return runWithCutLink(members)
}
