package typed

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Release 6 of this library decodes types that wrap a time.Time in the local time zone, and later releases use a fixed
// UTC offset. Calendar arithmetic can differ between the two, but an entry must have the same effect on all members,
// and in every replay. So an entry is applied with the local zone if any voter may have run release 6 at that entry.

// followZones updates m.localTimes for a new configuration. Release 6 of this library decodes types that wrap a
// time.Time into the local time zone. While any voter may run that release, this member does the same, so that their
// states don't diverge.
func (m upgrades) followZones(c *raft.Configuration) {
	local := m.id != "" && slices.ContainsFunc(c.Voters, func(p raft.Peer) bool {
		return !hasSchema(c, p.ID)
	})
	if local != m.localTimes {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.localTimes = local
		// Convert the time zones of values already in the state, to match a member that decodes them from a snapshot.
		m.app.state.setLocalTimes(m.state, local)
	}
}

// hasSchema reports whether a member has announced which commands it supports, as this library does since release 7.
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
