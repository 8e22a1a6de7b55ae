package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
)

func TestPeerThatIsAddedAgainInheritsNothing(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.pass(testHeartbeat)
	c.now += testHeartbeat
	a.Tick(c.now)
	c.now += 3 * testHeartbeat // until the round is answered
	c.settle()
	require.GreaterOrEqual(t, a.pace(a.peer("c")).RoundTrip, 3*testHeartbeat)

	a.must(edit(message.EditRemove, "c"))
	a.change(edit(message.EditAdd, "c"))

	require.LessOrEqual(t, a.pace(a.peer("c")).RoundTrip, testHeartbeat)
}
