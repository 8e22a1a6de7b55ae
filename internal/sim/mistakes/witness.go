package mistakes

import (
	"slices"

	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/raft"
)

// RunWitness is [RunPrograms] for a group with a witness. It checks that application upgrades and consistency checks
// ignore the witness, which has no state machine.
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
	// Restart the witness, which still runs the old application version. That must work, because it applies no
	// commands.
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
