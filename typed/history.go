package typed

import (
	"encoding/binary"
	"encoding/hex"

	"github.com/jraft-go/jraft/raft"
)

// history computes [Event].History, an ID that changes whenever the group is bootstrapped, recovered from a lost
// quorum, or restored from a backup. Each of these can lose or repeat entries. The caller holds the machine's lock.
//
// The ID is derived from Raft metadata, because storing it in the application's state would be incompatible with
// release 7 of this library.
func (a *actor) history() string {
	conf := a.conf.Load()
	var b []byte
	for _, n := range [...]uint64{conf.life, uint64(conf.recovery.Term), uint64(conf.recovery.Index), uint64(a.restored)} {
		b = binary.AppendUvarint(b, n)
	}
	sum := hashOf(b)
	return hex.EncodeToString(sum[:8])
}

// NotesRestore implements bridge.Machine. It reports whether to record the log index at which a backup is
// restored. That is safe only if c.Schemas shows that the members run release 8 or later of this library.
//
// Release 7 omits the index from snapshots. Members would then permanently disagree on [Event].History, which is
// derived from it.
func (m upgrades) NotesRestore(c raft.Configuration) bool {
	return len(c.Schemas) > 0 && m.app.schemas.allAtLeast(&c, levelControl)
}
