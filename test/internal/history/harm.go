package history

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// Whether a disk may be destroyed is decided by the configurations that members store, and by what
// the history has done to the machines. No verdict of the system is asked.

// holding is what a machine stored of a group, when it last ran.
type holding struct {
	conf   raft.Configuration // it may not be committed
	failed bool
}

// observe notes what the machines that run store, and which of that is committed.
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

// newer orders the configurations of a group. A recovery may go back to an earlier index.
func newer(a, b *raft.Configuration) bool {
	if a.Recovery != b.Recovery {
		return b.Recovery.Less(a.Recovery)
	}
	return a.Index > b.Index
}

// inForce returns the configurations by which a group may have to elect its next leader.
func (r *run) inForce(g *group) []raft.Configuration {
	list := []raft.Configuration{g.conf}
	for _, m := range filter(r.machines, (*machine).exists) {
		if h, ok := m.holdings[g]; ok && newer(&h.conf, &g.conf) {
			list = append(list, h.conf)
		}
	}
	return list
}

// vote is the right of one directory to vote in a group.
type vote struct {
	replica
	incarnation uint64
}

// hasVote reports whether a voter has the data that a configuration counts on.
func (r *run) hasVote(g *group, c *raft.Configuration, p raft.Peer) bool {
	m, v := r.machine(p.ID), vote{replica{p.ID, g.name}, c.Incarnation(p.ID)}
	h, holds := m.holdings[g]
	return !m.gone && holds && !h.failed && v.incarnation != 0 && !r.lostVotes[v]
}

// bears reports whether a group keeps a majority of voters with their data without some machines.
// With running, those voters must also run where the group looks for them.
func (r *run) bears(g *group, running bool, victims []*machine) bool {
	for _, c := range r.inForce(g) {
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

// frail returns a group that can't do without some machines, or nil.
func (r *run) frail(running bool, victims ...*machine) *group {
	r.observe()
	for _, g := range r.withDirectory(r.groups) {
		held := slices.ContainsFunc(r.machines,
			func(m *machine) bool { _, holds := m.holdings[g]; return holds && !m.gone })
		if !held || g.deleted || g == r.broken || g.doomed && r.Directed && running {
			continue
		}
		if g.doomed && !r.Directed || !r.bears(g, running, victims) {
			return g
		}
	}
	return nil
}

// mayHarm waits a while for the first moment at which every group can do without some machines for
// good. A system that needs commands also needs a leader for them.
func (r *run) mayHarm(victims ...*machine) bool {
	safe := func() bool {
		return (r.Directed || time.Since(r.harmed) >= lateness) && r.frail(!r.Directed, victims...) == nil
	}
	if r.Excuse(checkers.LostMajority, !r.await(lateness, safe)) {
		return false
	}
	r.harmed = time.Now()
	return true
}

// wipe empties the disk of a halted machine.
func (r *run) wipe(m *machine) {
	r.logf("wipe %s", m.ID)
	for _, g := range r.withDirectory(r.groups) {
		for _, c := range r.inForce(g) {
			r.lostVotes[vote{replica{m.ID, g.name}, c.Incarnation(m.ID)}] = true
		}
	}
	r.system.Wipe(m.ID)
	m.wiped, m.mayRevert, m.holdings = true, false, nil
	if r.Directed { // it is a new process
		m.drained, m.retiredForSure, m.reopenedUntil = false, false, time.Now()
	}
}

// Excuse returns applies, and counts if it is true that the history has used the excuse.
func (r *run) Excuse(e checkers.Excuse, applies bool) bool {
	if applies {
		r.Counts["excused: "+e.String()] = 1
	}
	return applies
}
