package history

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// This file decides whether a test may destroy a disk. It relies on the members' stored configurations and the injected
// faults, never on the system's health reports.

// holding is the state of a machine's replica of a group when the machine last ran.
type holding struct {
	// conf is the replica's latest configuration, which may be uncommitted.
	conf   raft.Configuration
	failed bool
}

// observe records the configuration of each replica on the running machines, and which configurations are committed.
func (r *run) observe() {
	for _, m := range filter(r.machines, func(m *machine) bool { return m.up && !m.lacksPower() }) {
		m.holdings = map[*group]holding{}
		for _, g := range r.withDirectory(r.groups) {
			n := r.member(m, g)
			if n == nil {
				continue
			}
			s := n.Status()
			m.holdings[g] = holding{s.Configuration, n.Err() != nil || r.Excuse(checkers.DamagedState, r.Disks && s.LacksState)}
			if s.Configuration.Index <= s.Commit {
				r.noteCommitted(g, s.Configuration)
			}
		}
	}
}

func (r *run) withDirectory(groups []*group) []*group {
	if r.directory == nil {
		return groups
	}
	return append(slices.Clone(groups), r.directory)
}

// newer reports whether configuration a is more recent than b. A configuration from a later forced recovery always
// wins, because such a recovery can go back to a lower log index.
func newer(a, b *raft.Configuration) bool {
	if a.Recovery != b.Recovery {
		return b.Recovery.Less(a.Recovery)
	}
	return a.Index > b.Index
}

// possibleConfigs returns the configurations under which a group may have to elect its next leader: the committed
// configuration, and any newer one that a machine stores.
func (r *run) possibleConfigs(g *group) []raft.Configuration {
	list := []raft.Configuration{g.conf}
	for _, m := range filter(r.machines, (*machine).exists) {
		if h, ok := m.holdings[g]; ok && newer(&h.conf, &g.conf) {
			list = append(list, h.conf)
		}
	}
	return list
}

// vote identifies a replica together with its incarnation, the random ID of its data directory. A replica whose disk
// was wiped is therefore a different voter.
type vote struct {
	replica
	incarnation uint64
}

// hasVote reports whether p can still vote under configuration c: it has not failed, and it still has the data
// directory whose ID is recorded in c.
func (r *run) hasVote(g *group, c *raft.Configuration, p raft.Peer) bool {
	m, v := r.machine(p.ID), vote{replica{p.ID, g.name}, c.Incarnation(p.ID)}
	h, holds := m.holdings[g]
	return !m.gone && holds && !h.failed && v.incarnation != 0 && !r.lostVotes[v]
}

// keepsMajority reports whether a majority of g's voters would still have their data if the victim machines were lost.
// If running is true, those voters must also be up and reachable.
func (r *run) keepsMajority(g *group, running bool, victims []*machine) bool {
	for _, c := range r.possibleConfigs(g) {
		stays := func(p raft.Peer) bool {
			m := r.machine(p.ID)
			return !slices.Contains(victims, m) && r.hasVote(g, &c, p) &&
				(!running || (m.up && !m.cut && (r.Directed || m.Addr == p.Addr)))
		}
		for _, voters := range [][]raft.Peer{c.Voters, c.Outgoing} {
			if len(voters) > 0 && 2*len(filter(voters, stays)) <= len(voters) {
				return false
			}
		}
	}
	return true
}

// endangeredGroup returns a group that might lose its majority if the victim machines were lost, or nil if there is
// none.
func (r *run) endangeredGroup(running bool, victims ...*machine) *group {
	r.observe()
	for _, g := range r.withDirectory(r.groups) {
		held := slices.ContainsFunc(r.machines,
			func(m *machine) bool { _, holds := m.holdings[g]; return holds && !m.gone })
		if !held || g.deleted || g == r.broken || (g.doomed && r.Directed && running) {
			continue
		}
		if (g.doomed && !r.Directed) || !r.keepsMajority(g, running, victims) {
			return g
		}
	}
	return nil
}

// awaitSafeToLose waits until every group would keep a majority without the given machines, and returns false on a
// timeout. In a self-managing cluster, stopped voters count too.
func (r *run) awaitSafeToLose(victims ...*machine) bool {
	safe := func() bool {
		return (r.Directed || time.Since(r.harmed) >= verdictDelay) && r.endangeredGroup(!r.Directed, victims...) == nil
	}
	if r.Excuse(checkers.LostMajority, !r.await(verdictDelay, safe)) {
		return false
	}
	r.harmed = time.Now()
	return true
}

func (r *run) loseVotes(m *machine, groups []*group) {
	for _, g := range groups {
		for _, c := range r.possibleConfigs(g) {
			r.lostVotes[vote{replica{m.ID, g.name}, c.Incarnation(m.ID)}] = true
		}
	}
}

func (r *run) wipe(m *machine) {
	r.logf("wipe %s", m.ID)
	r.loseVotes(m, r.withDirectory(r.groups))
	r.system.Wipe(m.ID)
	m.wiped, m.mayRevert, m.holdings = true, false, nil
	// A self-managing cluster treats a wiped machine as new, so the machine may receive replicas again.
	if r.Directed {
		m.drained, m.retiredForSure, m.reopenedUntil = false, false, time.Now()
	}
}

// Excuse returns its boolean argument. If that is true, it records that the test was relaxed because of e, a known
// limit of the library.
func (r *recorder) Excuse(e checkers.Excuse, applies bool) bool {
	if applies {
		r.Counts["excused: "+e.String()] = 1
	}
	return applies
}
