package typed

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Release 6 of this library decodes a wrapper of time.Time in the machine's local zone, and later releases use a fixed
// offset. Calendar arithmetic can differ between the two. An entry must have the same effect on all members and in
// every replay. So members use local zones for an entry if any voter in its configuration may run release 6.

// followZones decides for a new configuration whether wrappers of time.Time are decoded in the local zone
// (m.localTimes). They are while any voter may run release 6 of this library, which decodes them that way.
func (m *machine) followZones(c *raft.Configuration) {
	local := m.id != "" && slices.ContainsFunc(c.Voters, func(p raft.Peer) bool {
		return !hasSchema(c, p.ID)
	})
	if local != m.localTimes {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.localTimes = local
		// Convert the zones of the times that are already in the state. Otherwise this state would differ from one that
		// is later restored from a snapshot.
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
