package metadata

import (
	"math"
	"slices"

	"github.com/jraft-go/jraft/internal/core/raftlog"
	"github.com/jraft-go/jraft/raft"
)

// NoSnapshot is an index that no snapshot covers.
const NoSnapshot = raft.Index(math.MaxUint64)

// divergence caches the result of [State.DivergenceEnd] for one term and configuration.
type divergence struct {
	term               raft.Term
	configuration, end raft.Index
}

// IsDiverged reports whether conf records that this member's state machine differs from the majority's.
func (s *State) IsDiverged(conf *raft.Configuration) bool {
	return slices.Contains(conf.Verification.Diverged, s.self.ID)
}

// DivergenceEnd returns the log index at which this leader's state machine stopped being marked as diverged from the
// majority's. Older snapshots can't be trusted. The result is 0 if it was never marked, and [NoSnapshot] if it still is.
func (s *State) DivergenceEnd(log *raftlog.Log) raft.Index {
	conf, known := log.Configuration(), &s.divergence
	if known.term != log.Term() || known.configuration != conf.Index {
		*known = divergence{term: log.Term(), configuration: conf.Index}
		for later := NoSnapshot; conf.Index > 0 && known.end == 0; {
			if s.IsDiverged(conf) {
				known.end = later
			}
			later, conf = conf.Index, log.ConfigurationAt(conf.Index-1)
		}
	}
	return known.end
}
