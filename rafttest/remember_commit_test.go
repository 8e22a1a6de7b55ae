package rafttest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/rafttest"
)

func TestRememberCommitNeedsNoDirectoryOfTheTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := rafttest.New(t, 3, newTally, rafttest.WithOptions(func(o *node.Options) { o.RememberCommit = true }))
		apply(g, "ann bob")
		time.Sleep(3 * time.Second)
		before := g.Node("n1").Status().Applied

		g.Crash("n1", "n2", "n3")
		g.Restart("n1")
		applied, err := g.Node("n1").Read(t.Context(), node.Mode(node.Stale))
		require.NoError(t, err)
		require.Equal(t, before, applied)
	})
}
