package typed

import (
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// history returns [Event].History. The caller holds the machine's lock. The result is a hash of the values that change
// when a group loses or repeats its past. An import or a new bootstrap changes the life ID. A forced recovery changes
// the configuration's recovery entry. A restore in place changes raft.SnapshotMeta.Restored. None of these is part of
// the state, so members of release 7 can share a group with later ones.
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
// snapshot. After its upgrade, that member would forever compute a different [Event].History than the others, so
// History would change with each election. Therefore a restore is recorded only if the group has schemas, which release
// 7 introduced, and no member runs release 7.
func (m *machine) NotesRestore(c raft.Configuration) bool {
	return len(c.Schemas) > 0 && !slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool {
		return !m.app.schemas.find(s.Data).knowsControl()
	})
}
