package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core/speed"
	"github.com/jraft-go/jraft/internal/message"
)

func withSurveys(o *Options) {
	o.Speed = SpeedOptions{Patience: testElection, Work: func() (machine, disk speed.Work) { return }}
}

func TestFollowerForwardsAgainIfAnAnnouncedTransferFails(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, b := c.elect("a"), c.member("b")
	speedMember{b.Core}.LeaderLeaves()
	b.propose("x")
	c.pass(testElection)
	require.Empty(t, a.commands())
	require.Equal(t, b.holdUntil, b.otherDeadline(), "a sleeping leader sends nothing that would end the wait")
	c.pass(b.holdUntil - c.now + testHeartbeat + time.Millisecond)
	require.Equal(t, []string{"x"}, a.commands())
}

func TestGroupInAnotherLibrarysStorageSendsNoSurveys(t *testing.T) {
	for _, portable := range []bool{false, true} {
		c := newClusterOf(t, withSurveys, "a", "b", "c")
		surveys := intercept[*message.Survey](c)
		c.elect("a")
		if portable {
			for _, m := range c.members {
				m.configuration().Life = message.PortableLife
			}
		}
		*surveys = nil
		c.pass(2 * testElection)
		require.Equal(t, portable, len(*surveys) == 0)
	}
}
