package typed

import (
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// history computes [Event].History, an ID that must change whenever the group may have lost or repeated entries. The
// caller holds the machine's lock.
//
// The ID is a hash of the group's random bootstrap ID, the log position of the last forced recovery, and the index at
// which a backup was last restored. These all come from Raft metadata. Storing them in the application's state would be
// incompatible with release 7 of this library.
func (a *actor) history() string {
	conf := a.conf.Load()
	var b []byte
	for _, n := range [...]uint64{conf.life, uint64(conf.recovery.Term), uint64(conf.recovery.Index), uint64(a.restored)} {
		b = binary.AppendUvarint(b, n)
	}
	sum := hashOf(b)
	return hex.EncodeToString(sum[:8])
}

// NotesRestore implements bridge.RestoreNoter. It reports whether to record the log index at which a backup is
// restored. That requires release 8 or later of this library on every member that has published its schema in c, and at
// least one such member.
//
// A member on release 7 would forget the index at its next snapshot. [Event].History is derived from the index, so it
// would then differ between members, even after an upgrade.
func (m *machine) NotesRestore(c raft.Configuration) bool {
	return len(c.Schemas) > 0 && !slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool {
		return !m.app.schemas.find(s.Data).knowsControl()
	})
}
