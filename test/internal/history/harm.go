package history

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// This file decides whether a disk may be destroyed. It uses only the configurations that members store, and the
// faults that the history has injected, but never the system's own health verdict.

// holding is the state of a machine's replica of a group when the machine last ran.
type holding struct {
	conf   raft.Configuration // may be uncommitted
	failed bool
}

// observe records the configuration of each replica on the running machines, and which configurations are committed.
func (r *run) observe() {
	for _, m := range filter(r.machines, func(m *machine) bool { return m.up }) {
		m.holdings = map[*group]holding{}
		for _, g := range r.withDirectory(r.groups) {
			n := r.member(m, g)
			if n == nil {
				continue
			}
			s := n.Status()
			m.holdings[g] = holding{s.Configuration, n.Err() != nil}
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

// newer reports whether a is a later configuration of a group than b. It compares recoveries first, because a forced
// recovery may go back to an earlier index.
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

// vote identifies one incarnation of a replica, that is one data directory that may vote in a group.
type vote struct {
	replica
	incarnation uint64
}

// hasVote reports whether a voter has not failed, and still has the data of the incarnation that c records.
func (r *run) hasVote(g *group, c *raft.Configuration, p raft.Peer) bool {
	m, v := r.machine(p.ID), vote{replica{p.ID, g.name}, c.Incarnation(p.ID)}
	h, holds := m.holdings[g]
	return !m.gone && holds && !h.failed && v.incarnation != 0 && !r.lostVotes[v]
}

// keepsMajority reports whether a group has a majority of voters with their data even without the victims. If running
// is true, those voters must also be running and reachable.
func (r *run) keepsMajority(g *group, running bool, victims []*machine) bool {
	for _, c := range r.possibleConfigs(g) {
		stays := func(p raft.Peer) bool {
			m := r.machine(p.ID)
			return !slices.Contains(victims, m) && r.hasVote(g, &c, p) &&
				(!running || m.up && !m.cut && (r.Directed || m.Addr == p.Addr))
		}
		for _, voters := range [][]raft.Peer{c.Voters, c.Outgoing} {
			if len(voters) > 0 && 2*len(filter(voters, stays)) <= len(voters) {
				return false
			}
		}
	}
	return true
}

// endangeredGroup returns a group that can't afford to lose the victims, or nil.
func (r *run) endangeredGroup(running bool, victims ...*machine) *group {
	r.observe()
	for _, g := range r.withDirectory(r.groups) {
		held := slices.ContainsFunc(r.machines,
			func(m *machine) bool { _, holds := m.holdings[g]; return holds && !m.gone })
		if !held || g.deleted || g == r.broken || g.doomed && r.Directed && running {
			continue
		}
		if g.doomed && !r.Directed || !r.keepsMajority(g, running, victims) {
			return g
		}
	}
	return nil
}

// awaitSafeToLose waits until every group can afford to lose the victims permanently, and reports whether that
// happened within verdictDelay. Unless the system is [Directed], the remaining majority must also be running.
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

// wipe empties the disk of a halted machine.
func (r *run) wipe(m *machine) {
	r.logf("wipe %s", m.ID)
	for _, g := range r.withDirectory(r.groups) {
		for _, c := range r.possibleConfigs(g) {
			r.lostVotes[vote{replica{m.ID, g.name}, c.Incarnation(m.ID)}] = true
		}
	}
	r.system.Wipe(m.ID)
	m.wiped, m.mayRevert, m.holdings = true, false, nil
	if r.Directed { // a wiped machine counts as a new process
		m.drained, m.retiredForSure, m.reopenedUntil = false, false, time.Now()
	}
}

// Excuse returns applies. If that is true, it records in Counts that the history has used the excuse.
func (r *run) Excuse(e checkers.Excuse, applies bool) bool {
	if applies {
		r.Counts["excused: "+e.String()] = 1
	}
	return applies
}
