package typed

import (
	"encoding/binary"
	"encoding/hex"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// history returns [Event].History. The caller holds the state. It is made of what tells the ways apart in which a group
// can lose or repeat its past: a group that is imported or founded again has another life, a forced recovery has its
// entry in the configuration, and a restore in place has its entry in the snapshots' manifests. None of these is a part
// of the state, so members of release 7 can share a group with later ones.
func (a *actor) history() string {
	conf := a.conf.Load()
	var b []byte
	for _, n := range [...]uint64{conf.life, uint64(conf.recovery.Term), uint64(conf.recovery.Index), uint64(a.restored)} {
		b = binary.AppendUvarint(b, n)
	}
	sum := hashOf(b)
	return hex.EncodeToString(sum[:8])
}

// NotesRestore implements bridge.RestoreNoter. A member of release 7 drops the note with its next snapshot. After its
// upgrade it would disagree with the others for good, and the history would seem to change with each election. So a
// restore is not noted if the group had such a member then, or had no schemas, as before release 7.
func (m *machine) NotesRestore(c raft.Configuration) bool {
	return len(c.Schemas) > 0 && !slices.ContainsFunc(c.Schemas, func(s raft.Schema) bool {
		return !m.app.schemas.find(s.Data).knowsControl()
	})
}
