package core

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/raft"
)

// TestEntriesHaveTheLeadersTime: commands and configurations get the time that the leader's wall
// clock shows. If no entry can have that time, they get one all the same.
func TestEntriesHaveTheLeadersTime(t *testing.T) {
	c := newCluster(t, "a", "b")
	a, b := c.elect("a"), c.member("b")
	for _, clock := range []struct{ shows, want time.Time }{
		{time.Unix(1_700_000_000, 5), time.Unix(1_700_000_000, 5)},
		{time.Unix(1_600_000_000, 5), time.Unix(1_600_000_000, 5)},
		{time.Unix(-5, 0), time.Unix(0, 1)},
	} {
		a.SetWallClock(c.now, clock.shows)
		a.propose("x", "y")
		c.settle()
		for _, e := range b.stored[len(b.stored)-2:] {
			require.Equal(t, clock.want.UTC(), e.Time)
			require.Equal(t, raft.FrameHead+1, e.FrameBytes())
		}
	}
	require.False(t, b.stored[1].Time.IsZero(), "the first entry of the term, a configuration")
}

const decade = 10 * 365 * 24 * time.Hour

func (c *cluster) trueTime() time.Time { return time.Unix(1_700_000_000, 0).Add(c.now) }

// setClocks makes the wall clock of each member wrong by so much.
func (c *cluster) setClocks(by ...time.Duration) {
	for i, m := range c.members {
		m.SetWallClock(c.now, c.trueTime().Add(by[i]))
	}
}

// timeError writes and applies an entry, and returns how far its time is ahead.
func (m *member) timeError() time.Duration {
	m.propose("x")
	m.c.settle()
	at := m.stored[len(m.stored)-1].Time
	m.AppliedTime(m.c.now, at)
	return at.Sub(m.c.trueTime())
}

func TestOneClockGoesWrong(t *testing.T) {
	for voters := 2; voters <= 5; voters++ {
		for wrong := range 2 { // the leader's, or a follower's
			for _, by := range []time.Duration{decade, time.Minute, -time.Minute, -decade} {
				c := newCluster(t, []raft.PeerID{"a", "b", "c", "d", "e"}[:voters]...)
				errors := make([]time.Duration, voters)
				c.setClocks(errors...)
				a := c.elect("a")
				require.Zero(t, a.timeError())

				errors[wrong] = by
				c.setClocks(errors...)
				require.Zero(t, a.timeError(), "at once, with %v", errors)
				c.pass(testElection)
				require.Zero(t, a.timeError(), errors)
				seen := a.Observations()
				require.Equal(t, errors[:2], []time.Duration{seen.Skew, seen.Peers[0].Skew})
			}
		}
	}
}

func TestElectedWithAClockThatIsAhead(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.setClocks(decade, 0, 0)
	c.member("c").crash()
	a := c.elect("a")
	require.WithinDuration(t, c.trueTime(), a.stored[1].Time, time.Second, "the term's first entry")
	require.Zero(t, a.timeError())
}

func TestClocksOfLearnersDontCount(t *testing.T) {
	c := newClusterWith(t, nil, raft.Configuration{Voters: peersOf("a"), Learners: peersOf("b", "c")})
	c.setClocks(0, decade, decade)
	a := c.elect("a")
	c.pass(testElection)
	require.Zero(t, a.timeError())
}

func TestClocksCatchUpWithTheLog(t *testing.T) {
	c := newCluster(t, "a")
	c.setClocks(time.Hour)
	a := c.elect("a")
	require.Equal(t, time.Hour, a.timeError())
	c.setClocks(0)
	for _, want := range []time.Duration{30 * time.Minute, 0, 0} {
		c.passBy(5*time.Hour, time.Hour)
		require.Equal(t, want, a.timeError())
		require.Equal(t, want, a.Observations().TimeAhead)
	}
}

func TestSlowDriftIsNoJump(t *testing.T) {
	for ppm, jumps := range map[time.Duration]bool{20: false, 500: false, -500: false, 5000: true} {
		c := newCluster(t, "a")
		for ; c.now < 10*time.Minute; c.now += testHeartbeat {
			c.setClocks(c.now * ppm / 1e6)
		}
		require.Equal(t, jumps, c.member("a").wall.LastJump() != 0, "%d ppm", ppm)
	}
}
