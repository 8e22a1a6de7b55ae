package metadata

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func TestDivergedMemberConfirmsNoDigest(t *testing.T) {
	type ids = []raft.PeerID
	for name, c := range map[string]struct {
		states string // of a, which was named before, of b, and so on; "-": no digest
		want   raft.Verification
	}{
		"rebuilt":               {"111", raft.Verification{Agreed: ids{"a", "b", "c"}}},
		"rebuilt, of two":       {"11", raft.Verification{Agreed: ids{"a", "b"}}},
		"rebuilt, and one down": {"1111-", raft.Verification{Agreed: ids{"a", "b", "c", "d"}}},
		"copied":                {"221", raft.Verification{Diverged: ids{"a"}, Disputed: ids{"b", "c"}}},
		"copied, and one down":  {"22-", raft.Verification{Diverged: ids{"a"}}},
	} {
		conf := raft.Configuration{Verification: raft.Verification{Diverged: ids{"a"}}}
		digests := map[raft.PeerID]*message.Report{}
		for i, state := range []byte(c.states) {
			id := raft.PeerID(rune('a' + i))
			conf.Voters = append(conf.Voters, raft.Peer{ID: id})
			if state != '-' {
				digests[id] = &message.Report{Digest: message.Digest{Sum: message.Sum{state}}}
			}
		}
		require.Equal(t, c.want, compare(&conf, digests), name)
	}
}
