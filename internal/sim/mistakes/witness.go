package mistakes

import (
	"slices"

	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// RunWitness is like [RunPrograms] for a group with a witness. A witness runs no program, so it must neither delay nor
// take part in a version upgrade or a comparison of states.
func RunWitness(env Env) map[string]int {
	w := newWorld(env)
	w.needs, w.snapshots = map[uint64]uint32{}, false
	full := 2 + 2*int(env.Seed%2)
	for i := range full + 1 {
		m := w.newMachine()
		m.Priority = swarm.Kind(i == full)
		w.peers = append(w.peers, m.Peer)
	}
	w.calm()
	conf := w.awaitWhole(0)
	for version := uint32(1); version <= 2; version++ {
		w.count("rolls out a version beside a witness")
		w.rollOut(&conf, version)
	}
	w.machines[full].restart() // its log now has a version that the witness does not have
	if full > 2 {
		w.tamper(&conf)
		return w.counts
	}
	w.awaitWhole(0)
	l := w.awaitLeader(0)
	l.verify()
	w.pass(2 * election) // a digest takes up to one election timeout
	v := &l.state.Configuration.Verification
	w.check(len(v.Agreed) == full, compared, "two full voters don't agree at once: %+v", *v)
	return w.counts
}

func (m *machine) isWitness() bool { return witnessPeer(m.Peer) }

// withPrograms returns the machines of the voters that run a program, in a random order.
func (w *world) withPrograms(conf *raft.Configuration) []*machine {
	return slices.DeleteFunc(w.shuffled(conf.Voters), (*machine).isWitness)
}
