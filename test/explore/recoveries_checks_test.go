package explore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// Several recoveries fork a group's history, so the paper's checks don't apply to their worlds. These take their place (I85):
//
//   - No member ever loses an acknowledged write, whenever the recoveries were made.
//   - If a recovered group has acknowledged the write, a later leader of the same voters has it.
//   - The members serve. If the operator has a choice to make, it is enough that one of them says so.

// write is a command.
type write struct {
	raft.LogID
	// recovery is the term of the last recovery before the command, or 0. Two forks can reach the same term and index.
	recovery raft.Term
}

// maxWrites limits the commands of a world with forks, and its snapshots.
const maxWrites = 3

// acknowledgement says who has committed a write.
type acknowledgement struct {
	write
	term   raft.Term
	voters [len(ids)]bool
}

// snapshotWrites has the writes in the snapshot that ends with an entry.
type snapshotWrites struct {
	last   raft.LogID
	writes [maxWrites]write
}

// forkPast is what these checks remember of a run.
type forkPast struct {
	hasRecovery  [len(recoveryTerms)]bool
	acknowledged [maxWrites]acknowledgement
	snapshots    [maxWrites]snapshotWrites
}

func (p *forkPast) snapshot(last raft.LogID) int {
	return slices.IndexFunc(p.snapshots[:], func(s snapshotWrites) bool { return s.last == last })
}

// writesOf returns the writes in a member's snapshot and log.
func (p *forkPast) writesOf(m *state) (writes []write) {
	if m.log.base.Index != 0 {
		writes = slices.DeleteFunc(slices.Clone(p.snapshots[p.snapshot(m.log.base)].writes[:]), func(w write) bool { return w == write{} })
	}
	conf := m.log.newest.Configuration
	for _, e := range m.log.entries {
		if e.Kind == raft.EntryConfiguration {
			conf = must(raft.DecodeConfiguration(e.Index, e.Data))
		} else {
			writes = append(writes, write{e.ID(), conf.Recovery.Term})
		}
	}
	return writes
}

func votersOf(conf *raft.Configuration) (voters [len(ids)]bool) {
	for i, id := range ids {
		voters[i] = conf.IsVoter(id)
	}
	return voters
}

// observe adds a member's new state to the past, and returns what it violates.
func (p *forkPast) observe(before, m *state) (fault string) {
	if m.broken != "" {
		return "an assertion fails: " + m.broken
	}
	// The first member that has a snapshot has taken it.
	if base := m.log.base; base.Index != 0 && p.snapshot(base) < 0 {
		s := snapshotWrites{last: base}
		copy(s.writes[:], slices.DeleteFunc(p.writesOf(before), func(w write) bool { return w.Index > base.Index }))
		p.snapshots[p.snapshot(raft.LogID{})] = s
	}
	has := p.writesOf(m)
	for _, w := range has {
		isKnown := slices.ContainsFunc(p.acknowledged[:], func(a acknowledgement) bool { return a.write == w })
		if w.Index <= m.Committed && !isKnown {
			p.acknowledged[slices.Index(p.acknowledged[:], acknowledgement{})] = acknowledgement{w, m.Term, votersOf(&m.Configuration)}
		}
	}
	for _, a := range p.acknowledged {
		switch {
		case a == acknowledgement{} || slices.Contains(has, a.write):
		case slices.Contains(p.writesOf(before), a.write):
			return fmt.Sprintf("I85: %s loses the write %v, which was acknowledged", m.id, a.LogID)
		case a.recovery != 0 && m.leads() && m.Term > a.term && votersOf(&m.Configuration) == a.voters:
			return fmt.Sprintf("I85: %s leads term %d without the write %v, which its voters have acknowledged", m.id, m.Term, a.LogID)
		}
	}
	return ""
}

// checkForks lets all members run. Some leader must commit a command, unless the operator must decide.
func (l liveness) checkForks(members []*state) (fault string) {
	var running [len(ids)]*state
	copy(running[:], members)
	if _, known := l[running]; !known {
		n := connect(members)
		l[running] = n.run()
		// A majority that meets a group which was recovered without it stops, and keeps its data.
		isGivenUp := slices.ContainsFunc(n, func(m *machine) bool { return m.status().GivenUp })
		isStuck := strings.HasPrefix(l[running], "liveness")
		if isStuck && (isGivenUp || (!isDecided(running) && slices.ContainsFunc(n, asksTheOperator))) {
			l[running] = ""
		}
	}
	return l[running]
}

// isDecided reports whether the operator has left no doubt. Either all members are recovered with the same voters, and none
// has had a leader since any recovery. Or all have the same voters, and a quorum of them has had a leader since its recovery.
func isDecided(members [len(ids)]*state) bool {
	first, isFresh := members[0], true
	for _, m := range members {
		if m == nil {
			continue
		}
		if votersOf(&m.Configuration) != votersOf(&first.Configuration) {
			return false
		}
		hadLeader := func(c raft.Configuration) bool { return c.Founded() && c.Recovery.Term != 0 }
		isFresh = isFresh && !m.Configuration.Founded() && !hadLeader(m.log.newest.Configuration) &&
			!slices.ContainsFunc(configurations(m.log.entries), hadLeader)
	}
	return isFresh || slices.ContainsFunc(members[:], func(m *state) bool {
		if m == nil || !m.Configuration.Founded() {
			return false
		}
		group := members
		for i, other := range members {
			if other != nil && (!other.Configuration.Founded() || other.Configuration.Recovery != m.Configuration.Recovery) {
				group[i] = nil
			}
		}
		return isQuorum(group, &m.Configuration)
	})
}

func asksTheOperator(m *machine) bool {
	s := m.status()
	return len(s.RefusingRecovery) > 0 || s.ContradictedBy != ""
}
