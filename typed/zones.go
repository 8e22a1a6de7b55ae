package typed

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Members of 8c3307c8 decode a wrapped time in the zone of their machine, so calendar arithmetic on
// it gives other results than here. An entry must have the same effect on all members, and in every
// replay. So it is applied by their rule if one of them may have been a voter at that entry.

// followZones is called with each configuration.
func (m *machine) followZones(c *raft.Configuration) {
	local := m.id != "" && slices.ContainsFunc(c.Voters, func(p raft.Peer) bool {
		return !hasSchema(c, p.ID)
	})
	if local != m.localTimes {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.localTimes = local
		m.app.state.setLocalTimes(m.state, local) // or it would differ from one that is restored later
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
