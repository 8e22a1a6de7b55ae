package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// effectiveConfiguration checks invariant I15 (§6): a server always uses the latest configuration in its log, whether
// or not that entry is committed.
//
// If the log has no configuration entry, the snapshot's configuration applies. If that snapshot is damaged, the member
// must report that it has lost its configuration, and must remain a follower or learner.
func (h *History) effectiveConfiguration(s *step) {
	is, want := &s.after.Configuration, s.m.Configuration()
	if s.after.ConfigurationLost {
		h.Check(s.after.LacksState && (s.after.Role == core.Follower || s.after.Role == core.Learner),
			"I15 effective configuration", "m%d has lost its configuration, and is %v", s.m.Index,
			s.after.Role)
		return
	}
	h.Check(is.Index == want.Index && equal(is, want) && slices.Equal(is.Incarnations,
		want.Incarnations), "I15 effective configuration",
		"m%d uses the configuration %v of %d, its log has %v of %d", s.m.Index, is, is.Index, want,
		want.Index)
}

func equal(a, b *raft.Configuration) bool {
	return a == b || (slices.Equal(a.Voters, b.Voters) && slices.Equal(a.Learners, b.Learners) &&
		slices.Equal(a.Outgoing, b.Outgoing))
}
