package checkers

import "github.com/jraft-go/jraft/raft"

// oneChange is I14 (§6, thesis §4.1): only one membership change is in progress at a time. A leader
// appends a configuration only when the one before it is committed, and so is an entry of its own
// term.
//
// The second condition was missing in the first description of single-server changes and was added
// in 2015. Without it two leaders can each append a configuration to an uncommitted one, and the
// quorums of those two need not overlap.
func (h *History) oneChange(s *step, l *leadership, before, next *raft.Configuration) {
	h.Check(before.Index <= s.after.Committed, "I14 one change in flight",
		"m%d appends a configuration at %d, and the one at %d is not committed yet, only %d", s.m.Index,
		next.Index, before.Index, s.after.Committed)
	h.Check(l.first <= s.after.Committed, "I14 one change in flight",
		"m%d appends a configuration at %d, has committed up to %d, and its term begins at %d", s.m.Index,
		next.Index, s.after.Committed, l.first)
}
