package typed

import (
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// history computes [Event].History, which must change whenever the group may have lost or repeated entries. The caller
// holds the machine's lock.
//
// It hashes three values: the group's random ID, which an import or a new bootstrap changes; the entry of the last
// forced recovery; and the index of the last restore of a backup. None of them is stored in the application's state, so
// the state stays compatible with members on release 7 of this library.
func (a *actor) history() string {
	conf := a.conf.Load()
	var b []byte
	for _, n := range [...]uint64{conf.life, uint64(conf.recovery.Term), uint64(conf.recovery.Index), uint64(a.restored)} {
		b = binary.AppendUvarint(b, n)
	}
	sum := hashOf(b)
	return hex.EncodeToString(sum[:8])
}

// NotesRestore implements bridge.RestoreNoter. It reports whether the index of a backup's restore may be recorded. That
// requires that members publish schemas, as they do since release 7 of this library, and that all schemas are from
// release 8 or later.
//
// A member on release 7 would forget the index at its next snapshot. Even after an upgrade, it would compute a
// different [Event].History than the others, so History would change with the leader.
func (m *machine) NotesRestore(c raft.Configuration) bool {
	return len(c.Schemas) > 0 && !slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool {
		return !m.app.schemas.find(s.Data).knowsControl()
	})
}
