package rafttest_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/rafttest"
)

// Users' tests rely on it.
func TestFirstMemberLeadsFirst(t *testing.T) {
	for _, members := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			require.Equal(t, raft.PeerID("n1"), rafttest.New(t, members, newTally).Leader())
		})
	}
}
