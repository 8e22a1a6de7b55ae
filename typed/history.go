package typed

import (
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// history returns [Event].History. The caller holds the machine's lock. The result is a hash of the values that change
// when a group loses or repeats its past: the life ID after an import or a new bootstrap, the configuration's recovery
// entry after a forced recovery, and the entry in the snapshots' manifests after a restore in place. None of these is
// part of the state, so members of release 7 can share a group with later ones.
func (a *actor) history() string {
	conf := a.conf.Load()
	var b []byte
	for _, n := range [...]uint64{conf.life, uint64(conf.recovery.Term), uint64(conf.recovery.Index), uint64(a.restored)} {
		b = binary.AppendUvarint(b, n)
	}
	sum := hashOf(b)
	return hex.EncodeToString(sum[:8])
}

// NotesRestore implements bridge.RestoreNoter. A member of release 7 drops the record of a restore with its next
// snapshot. After its upgrade it would permanently disagree with the others, and [Event].History would change with each
// election. So a restore is not recorded if the group has such a member, or has no schemas, as before release 7.
func (m *machine) NotesRestore(c raft.Configuration) bool {
	return len(c.Schemas) > 0 && !slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool {
		return !m.app.schemas.find(s.Data).knowsControl()
	})
}
