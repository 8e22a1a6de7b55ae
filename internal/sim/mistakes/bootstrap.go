package mistakes

import (
	"github.com/jraft-go/jraft/internal/bootstrap"
	"github.com/jraft-go/jraft/raft"
)

// onlyIfAsked is the invariant's number and title in docs/internals/INVARIANTS.md.
const onlyIfAsked = "I53 no group is bootstrapped unasked"

// socket stands for a machine's transport, and is its address.
type socket string

// Addr implements bootstrap.Transport.
func (s socket) Addr() string { return string(s) }

// bootstrapFacts returns the inputs of the rule that decides whether m may bootstrap a group with these peers or seeds.
func (m *machine) bootstrapFacts(mode bootstrap.Mode, addrs []string) bootstrap.Facts {
	facts := bootstrap.FactsOf(mode, socket(m.Addr), addrs)
	facts.HadLog = m.disk.hadLog && m.disk.stored().Last.Term == 0
	return facts
}

func addrsOf(peers []raft.Peer) (addrs []string) {
	for _, p := range peers {
		addrs = append(addrs, p.Addr)
	}
	return addrs
}

// unaskedMode draws the mode of a machine whose operator does not ask for a bootstrap. On several machines, both modes must
// have the same effect.
func (w *world) unaskedMode() bootstrap.Mode {
	if w.modes.Chance(0.75) {
		return bootstrap.Default
	}
	return bootstrap.Never
}

// RunMissingVolumes simulates a group whose members have the default bootstrap mode, and whose volumes are missing after
// power cuts. It checks that no second group is bootstrapped (invariant I53), and that the group continues with all its data once the
// volumes are back.
func RunMissingVolumes(env Env) map[string]int {
	w := newWorld(env)
	isLocal := w.bootstrapByDefault()
	conf := w.awaitWhole(0)
	if len(conf.Voters) == 1 && !isLocal && w.draw.Chance(0.5) {
		w.count("the group grows")
		w.replace(&conf, nil, 2)
	}
	for range episodes {
		for _, m := range w.machines {
			m.stop()
			m.mode = bootstrap.Default
		}
		w.startWithoutVolumes(&conf, isLocal)
		w.calm()
		w.check(w.recover(&conf), makesProgress, "the group does not continue with its volumes")
	}
	return w.counts
}

// bootstrapByDefault starts a new group, and reports whether all its addresses are on loopback. Otherwise the group must wait
// until the operator asks one member to bootstrap it.
func (w *world) bootstrapByDefault() (isLocal bool) {
	voters := [...]int{1, 3, 3, 5}[w.draw.Pick(4)]
	local := [...]int{0, voters - 1, voters}[w.draw.Pick(3)]
	for i := range voters {
		m := w.newMachine()
		m.mode = bootstrap.Default
		if i < local {
			m.Addr = "localhost:" + string(m.ID)
		}
		w.peers = append(w.peers, m.Peer)
	}
	w.calm()
	if local == voters {
		w.count("a group on one machine")
		return true
	}
	w.count("a group on several machines")
	w.checkNobodyLeads()
	w.calm()
	asked := w.shuffled(w.peers)[0]
	asked.mode = bootstrap.IfEmpty
	asked.restart()
	return false
}

// startWithoutVolumes runs a majority of the stopped voters without their logs, beside some of the others. It then stops
// all machines, and mounts the volumes again.
func (w *world) startWithoutVolumes(conf *raft.Configuration, isLocal bool) {
	all := w.shuffled(conf.Voters)
	missing := w.draw.Number(len(all)/2+1, len(all))
	// A group on one machine is protected only if the rest of each directory is there.
	keepsDirectory := isLocal || w.draw.Chance(0.3)
	if keepsDirectory {
		w.count("the logs are missing")
	} else {
		w.count("the directories are missing")
	}
	var volumes []disk
	for i, m := range all {
		volumes = append(volumes, m.disk)
		if i < missing {
			m.disk = disk{hadLog: keepsDirectory}
		}
		if i < missing || w.draw.Chance(0.3) {
			m.start()
		}
	}
	w.checkNobodyLeads()
	for _, m := range all {
		m.stop()
	}
	for i, m := range all[:missing] {
		m.disk = volumes[i]
	}
}

// checkNobodyLeads checks invariant I53 amid random faults, for longer than a first election waits for missing voters.
func (w *world) checkNobodyLeads() {
	w.stormy = w.draw.Chance(0.5)
	for end := w.Now() + 15*election; w.Now() < end; w.pass(heartbeat) {
		w.check(w.leader(0) == nil, onlyIfAsked, "a majority without data has elected a leader")
	}
}
