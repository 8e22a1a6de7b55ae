package checkers

import "github.com/jraft-go/jraft/raft"

// oneChange checks invariant I14 (§6, thesis §4.1): only one membership change is in progress at a time. A leader may
// append a configuration only after the previous configuration is committed.
//
// The leader must also have committed an entry of its own term, as the 2015 correction to the thesis requires.
// Otherwise successive leaders could append competing configurations whose quorums don't overlap.
func (h *History) oneChange(s *step, l *leadership, before, next *raft.Configuration) {
	h.Check(before.Index <= s.after.Committed, "I14 one change in flight",
		"m%d appends a configuration at %d, and the one at %d is not committed yet, only %d", s.m.Index,
		next.Index, before.Index, s.after.Committed)
	h.Check(l.first <= s.after.Committed, "I14 one change in flight",
		"m%d appends a configuration at %d, has committed up to %d, and its term begins at %d", s.m.Index,
		next.Index, s.after.Committed, l.first)
}
