package node_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/node"
)

// In virtual time, or with a coarse clock, a member can start, lead and hand over in one instant.
// It must not take the time at which it asked its successor for "never", and ask without end.
func TestMemberActsInTheInstantOfItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, calm)
		c.leader()
		c.stop("n1")
		c.start("n1") // leads at once, unlike a founder
		synctest.Wait()
		_, err := c.nodes["n1"].ChangePeers(t.Context(), node.Add(c.join(2)[0]))
		require.NoError(t, err)
		synctest.Wait()
		c.stop("n2")
		c.stop("n1")
	})
}
