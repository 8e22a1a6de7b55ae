package checkers

import "github.com/jraft-go/jraft/raft"

// TenureBegins checks that only one member at a time runs a node.WhileLeading task (invariant I44). Members with an
// expired leader lease are exempt, because a paused process can't cancel its task in time.
func (h *History) TenureBegins(by *Member) {
	for _, m := range h.members {
		h.Check(m == by || !m.Tenure || !m.holdsLease(), "I44 one tenure at a time",
			"m%d begins to work as the leader, and m%d has not ended", by.Index, m.Index)
	}
}

// toldLeads records the term of the last OnLeaderStart call to a member's state machine. The term is 0 after
// OnLeaderStop.
type toldLeads struct {
	life uint64
	term raft.Term
}

// ToldLeads checks a call of the state machine's OnLeaderStart or, if term is 0, of its OnLeaderStop. The two must
// alternate. OnLeaderStart requires that the member has won the term, and has just applied an entry of that term.
func (h *History) ToldLeads(m *Member, term raft.Term, applied raft.Index) {
	const name = "I44 one tenure at a time"
	started := m.told.life == m.Life && m.told.term != 0
	h.Check(started == (term == 0), name, "m%d tells its state machine of term %d, and before of %d",
		m.Index, term, m.told.term)
	h.Check(term == 0 || (h.led(m.ID, term, term) && h.committed[applied-1].term == term), name,
		"m%d tells its state machine at %d that it leads term %d", m.Index, applied, term)
	m.told = toldLeads{m.Life, term}
}
