package message

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

func TestConfigurationKeepsTheDivergedMembersThatWereRemovedLast(t *testing.T) {
	conf := raft.Configuration{Voters: []raft.Peer{{ID: "a"}}}
	var newestFirst []raft.PeerID
	for i := range 2 * maxFormerDiverged {
		id := raft.PeerID(fmt.Sprint("m", i))
		newestFirst = append([]raft.PeerID{id}, newestFirst...)
		conf.Learners = []raft.Peer{{ID: id}}
		conf.Verification.Diverged = append(conf.Verification.Diverged, id)
		CopyMetadata(&conf, &conf)
		require.Equal(t, []raft.PeerID{id}, DivergedMembers(&conf))

		conf.Learners = nil
		CopyMetadata(&conf, &conf)
	}
	require.Equal(t, newestFirst[:maxFormerDiverged], conf.Verification.Diverged)
}

func TestDivergedMemberThatReturnsAsAWitnessIsCleared(t *testing.T) {
	before := raft.Configuration{Verification: raft.Verification{Diverged: []raft.PeerID{"c"}}}
	next := raft.Configuration{Voters: []raft.Peer{{ID: "a"}, {ID: "b"}, {ID: "c", Priority: raft.Witness}}}
	CopyMetadata(&next, &before)
	require.Empty(t, next.Verification.Diverged)
}
