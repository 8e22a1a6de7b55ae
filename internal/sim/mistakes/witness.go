package mistakes

import (
	"slices"

	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// RunWitness is like [RunPrograms] for a group with a witness. A witness has no state machine, so the group must not
// wait for it to upgrade the application version, or include it when comparing the replicas' states.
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
	// Check that the witness can restart although it was never upgraded to the group's application version. It applies
	// no commands, so its version does not matter.
	w.machines[full].restart()
	if full > 2 {
		w.tamper(&conf)
		return w.counts
	}
	w.awaitWhole(0)
	l := w.awaitLeader(0)
	l.verify()
	// Wait for the members to hash their states, which takes up to one election timeout.
	w.pass(2 * election)
	v := &l.state.Configuration.Verification
	w.check(len(v.Agreed) == full, compared, "two full voters don't agree at once: %+v", *v)
	return w.counts
}

func (m *machine) isWitness() bool { return witnessPeer(m.Peer) }

// withPrograms returns the machines of the voters that are not witnesses, in a random order.
func (w *world) withPrograms(conf *raft.Configuration) []*machine {
	return slices.DeleteFunc(w.shuffled(conf.Voters), (*machine).isWitness)
}
