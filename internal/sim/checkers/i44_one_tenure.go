package checkers

import "github.com/jraft-go/jraft/raft"

// TenureBegins is I44: work that only the leader may do is never done by two members at a time. The
// context of such work begins and ends with the lease of its member, see node.WhileLeading.
//
// A paused member can't end its work. The work counts as ended once the lease has expired on that member's clocks.
func (h *History) TenureBegins(by *Member) {
	for _, m := range h.members {
		h.Check(m == by || !m.Tenure || !m.holdsLease(), "I44 one tenure at a time",
			"m%d begins to work as the leader, and m%d has not ended", by.Index, m.Index)
	}
}

// toldLeads is the term that a state machine believes its member leads, or 0.
type toldLeads struct {
	life uint64
	term raft.Term
}

// ToldLeads checks a call of an fsm.LeaderWatcher; term 0 is OnLeaderStop. The two calls alternate,
// and OnLeaderStart comes when an entry of a term that the member has won is applied.
func (h *History) ToldLeads(m *Member, term raft.Term, applied raft.Index) {
	const name = "I44 one tenure at a time"
	started := m.told.life == m.Life && m.told.term != 0
	h.Check(started == (term == 0), name, "m%d tells its state machine of term %d, and before of %d",
		m.Index, term, m.told.term)
	h.Check(term == 0 || h.led(m.ID, term, term) && h.committed[applied-1].term == term, name,
		"m%d tells its state machine at %d that it leads term %d", m.Index, applied, term)
	m.told = toldLeads{m.Life, term}
}
