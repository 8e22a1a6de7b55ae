package typed

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Members of release 8c3307c8 decode a wrapped time in their machine's zone, so calendar arithmetic on that time gives
// other results than in this release. An entry must have the same effect on all members, and in every replay. So an
// entry is applied with local zones if a member of 8c3307c8 may have been a voter at that entry.

// followZones sets localTimes for a new configuration: it is true while any voter may run release 8c3307c8.
func (m *machine) followZones(c *raft.Configuration) {
	local := m.id != "" && slices.ContainsFunc(c.Voters, func(p raft.Peer) bool {
		return !hasSchema(c, p.ID)
	})
	if local != m.localTimes {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.localTimes = local
		// Convert the stored times too, or the state would differ from a state that is restored later.
		m.app.state.setLocalTimes(m.state, local)
	}
}

// hasSchema reports whether a member is known to be of a later release than 8c3307c8.
func hasSchema(c *raft.Configuration, id raft.PeerID) bool {
	return slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool {
		return slices.Contains(s.Members, id)
	})
}

func (t *stateType) setLocalTimes(s any, local bool) {
	if !t.savesItself {
		t.packed.SetLocalTimes(s, local)
	}
}
