package typed

import (
	"encoding/binary"
	"encoding/hex"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// history computes [Event].History, an ID that changes whenever the group is bootstrapped, recovered from a lost
// quorum, or restored from a backup. Each of these can lose or repeat entries.
func (a *actor) history(restored raft.Index) string {
	conf := a.gate.Group()
	var b []byte
	for _, n := range [...]uint64{conf.Life, uint64(conf.Recovery.Term), uint64(conf.Recovery.Index), uint64(restored)} {
		b = binary.AppendUvarint(b, n)
	}
	sum := wire.HashOf(b)
	return hex.EncodeToString(sum[:8])
}
