package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// effectiveConfiguration is I15 (§6): a server always uses the latest configuration in its log,
// regardless of whether the entry is committed.
//
// The checker reads that configuration from its own copy of the log, after each step: so it holds after a truncation
// and a restart, too. Where the log has none, the configuration of the snapshot counts. A member that has lost that
// snapshot, and so its configuration, must report the loss and must not count votes.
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
	return a == b || slices.Equal(a.Voters, b.Voters) && slices.Equal(a.Learners, b.Learners) &&
		slices.Equal(a.Outgoing, b.Outgoing)
}
