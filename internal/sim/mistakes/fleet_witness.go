package mistakes

import (
	"slices"

	"github.com/jraft-go/jraft/internal/operate/policy"
	"github.com/jraft-go/jraft/raft"
)

// RunUnattendedWitness simulates an autopilot-managed group, like [RunUnattended], in which one voter must be a witness
// because there are too few regular machines. Some runs add another regular machine later.
func RunUnattendedWitness(env Env) map[string]int {
	f := newFleet(env)
	// Turn snapshots off, because this package does not simulate the metadata-only snapshots that witnesses take.
	f.witnesses, f.snapshots = true, false
	f.bootstrap()
	f.awaitShape()
	if f.draw.Chance(0.4) {
		f.count("has a spare full machine")
		f.provision()
	}
	for range episodes {
		conf := f.awaitShape()
		fault := witnessFaults[f.draw.Pick(len(witnessFaults))]
		f.count(fault.name)
		f.quietAt = f.Now() + verdictDelay
		fault.strike(f, &conf)
	}
	f.awaitShape()
	return f.counts
}

func witnessPeer(p raft.Peer) bool { return p.Priority == raft.Witness }

func fullPeers(list []raft.Peer) []raft.Peer {
	return slices.DeleteFunc(slices.Clone(list), witnessPeer)
}

var witnessFaults = []fleetFault{
	{"partitions", (*fleet).partitions},
	{"many members move", (*fleet).moveMany},
	{"a full voter dies", func(f *fleet, conf *raft.Configuration) {
		f.replaceDead(f.shuffled(fullPeers(conf.Voters))[0])
	}},
	{"the witness dies", func(f *fleet, conf *raft.Configuration) {
		if at := slices.IndexFunc(conf.Voters, witnessPeer); at >= 0 {
			f.replaceDead(f.machine(conf.Voters[at].ID))
		}
	}},
	{"all witnesses are down for a while", func(f *fleet, conf *raft.Configuration) {
		for _, m := range f.shuffled(conf.Members()) {
			if witnessPeer(m.Peer) {
				m.stop()
			}
		}
		f.pass(f.policy.DeadAfter - 2*election)
	}},
}

// replaceDead stops a machine permanently, waits until the autopilot considers it dead, and creates a replacement. The
// replacement is a witness if the old machine was one.
func (f *fleet) replaceDead(dead *machine) {
	dead.gone = true
	dead.stop()
	f.pass(f.policy.DeadAfter + verdictDelay)
	f.provisionSuccessor(dead)
	if f.draw.Chance(0.5) {
		f.machines[len(f.machines)-1].Addr = dead.Addr
	}
}

// checkKinds checks that an automatic membership change never moves a vote from a regular member to a witness, or the
// reverse (invariant I81).
func (f *fleet) checkKinds(conf, next *raft.Configuration, s policy.Step) {
	f.counts["adds a voter"] += len(s.AddVoter)
	if slices.ContainsFunc(s.Promote, witnessPeer) {
		f.counts["promotes a witness"]++
		f.check(len(fullPeers(next.Voters)) >= len(fullPeers(conf.Voters)), doesNoHarm,
			"%v: a witness takes the vote of a full member", s)
	}
	if slices.ContainsFunc(s.Demote, witnessPeer) {
		f.check(len(fullPeers(s.Promote)) == 0, doesNoHarm,
			"%v: a witness that may return loses its vote for good", s)
	}
}
