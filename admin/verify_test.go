package admin

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestStatusOmitsFormerMembersThatHaveDiverged(t *testing.T) {
	v := verificationOf(&raft.Verification{Diverged: []raft.PeerID{"a", "removed"}}, []raft.Peer{{ID: "a"}})
	require.Equal(t, []raft.PeerID{"a"}, v.Diverged)
}
