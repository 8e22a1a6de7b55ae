package checkers

// monotonicTerm checks invariant I3 (§5.1): a server's current term never decreases, and a vote never changes within
// its term. It checks the values on disk, after each durable write and after each restart.
func (h *History) monotonicTerm(m *Member) {
	was, is := m.ballot.hard, m.Durable.Hard
	h.Check(is.Term >= was.Term, "I3 monotonic term", "m%d: the durable term goes back from %d to %d",
		m.Index, was.Term, is.Term)
	h.Check(is.Term > was.Term || was.Vote == "" || was.Vote == is.Vote, "I3 monotonic term",
		"m%d: the durable vote of term %d changes from %q to %q", m.Index, is.Term, was.Vote, is.Vote)
	m.ballot.hard = is
	if is.Vote != "" {
		m.ballot.onDisk[is.Term] = is.Vote
	}
}
