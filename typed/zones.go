package typed

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// This file keeps time zones compatible with release 6 of this library. That release decodes types that wrap a
// time.Time into the local time zone, whereas later releases use a fixed UTC offset. Date arithmetic can differ between
// the two, which would make members diverge. So all members use the local zone as long as the applied configuration has
// a voter that may run release 6.

// followZones updates m.localTimes for a new configuration. Release 6 of this library decodes types that wrap a
// time.Time into the local time zone. While any voter may run that release, this member does the same, so that their
// states don't diverge.
func (m *machine) followZones(c *raft.Configuration) {
	local := m.id != "" && slices.ContainsFunc(c.Voters, func(p raft.Peer) bool {
		return !hasSchema(c, p.ID)
	})
	if local != m.localTimes {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.localTimes = local
		// Apply the new time zone rule to the times that are already in the state. Otherwise this member would differ
		// from one that restores the same state from a snapshot.
		m.app.state.setLocalTimes(m.state, local)
	}
}

// hasSchema reports whether a member has published a schema, which shows that it runs release 7 or later of this
// library.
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
