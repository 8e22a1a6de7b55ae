package core

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Until its next heartbeat is answered, the leader does not know that the follower takes nothing.
func TestLeaderDoesNotKeepSendingToAMemberAtItsBound(t *testing.T) {
	c := newClusterOf(t, func(o *Options) {
		o.BoundsBacklog, o.CatchUpBytes, o.CacheBytes = true, 1, 1<<30
	}, "a", "b", "c")
	a, hung := c.elect("a"), c.member("c")
	hung.stuck = true
	for range 30 {
		a.propose(strings.Repeat("x", 200<<10))
		c.settle() // fails if the messages never stop
	}
	require.True(t, hung.Backlogged())
	require.Less(t, hung.index()+2, a.index())

	hung.stuck = false
	hung.Applied(c.now, hung.dispatched)
	c.pass(2 * testElection)
	require.Equal(t, a.index(), hung.index())
}
