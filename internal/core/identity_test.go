package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

func oldRelease(o *Options) { o.Revision = envelope.Revision0 }

func oldReleaseIf(old bool, o *Options) {
	if old {
		oldRelease(o)
	}
}

// foundAnew restarts members with empty directories and the first peers a, b and c.
func (c *cluster) foundAnew(adjust func(*Options), ids ...raft.PeerID) {
	first := message.WithOrigin(raft.Configuration{Voters: peersOf("a", "b", "c")})
	entry, _ := raft.MakeEntry(nil, 0, 1, raft.EntryConfiguration, raft.EncodeConfiguration(first))
	for _, id := range ids {
		m := c.member(id)
		m.wipe()
		m.stored = []raft.Entry{entry}
		m.run(adjust)
	}
}

// run restarts a member with another program.
func (m *member) run(adjust func(*Options)) {
	m.adjust = adjust
	m.restart()
}

func TestGroupGetsItsLifeWithTheLastUpgrade(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.foundAnew(oldRelease, "a", "b", "c")
	a := c.elect("a")
	c.lose = func(m *raft.Message) bool {
		require.LessOrEqual(t, m.Envelope.Revision, c.member(m.To).revision())
		return false
	}
	for _, m := range c.members {
		require.Zero(t, a.configuration().Life)
		m.run(nil)
		c.pass(5 * testElection)
	}
	require.NotZero(t, a.life())
	for _, m := range c.members {
		require.Equal(t, a.life(), m.life())
	}
}

func TestLifeComesBackAfterAnOldLeader(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.foundAnew(nil, "a", "b", "c")
	a := c.elect("a")
	life := a.life()
	a.run(oldRelease)
	c.elect("a").propose("x")
	c.pass(testElection)
	require.Zero(t, c.member("b").life())

	a.run(nil)
	c.pass(5 * testElection)
	for _, m := range c.members {
		require.Equal(t, life, m.life())
		require.Empty(t, m.Status().MismatchedPeers)
	}
}

// With a second life, a member that replays the log would stop at the first one.
func TestLifeComesBackFromBehindASnapshot(t *testing.T) {
	c := newCluster(t, "a")
	a := c.elect("a")
	life := a.life()
	require.NotZero(t, life)
	a.run(func(o *Options) {
		oldRelease(o)
		o.TrailingEntries, o.TrailingBytes = 100, 1<<20
	})
	c.elect("a").propose("x")
	c.pass(testElection)
	a.save()
	require.Zero(t, a.configuration().Life)

	a.run(nil)
	c.pass(5 * testElection)
	require.Equal(t, life, a.life())
}

// A log that conflicts with the snapshot is not the group's history, and neither is its life.
func TestNoLifeIsRecalledFromADiscardedLog(t *testing.T) {
	for _, index := range []raft.Index{1, 100} { // before and after the entry with the life
		c := newCluster(t, "a", "b", "c")
		c.foundAnew(nil, "a", "b", "c")
		c.elect("a").hand("b")
		c.pass(testElection)
		m := c.member("c")
		require.NotZero(t, m.formerLife())
		conf := m.configuration().Clone()
		conf.Index, conf.Life = 1, 0
		m.snap = raft.SnapshotMeta{Last: raft.LogID{Term: m.term(), Index: index}, Configuration: conf}
		m.restart()
		require.Zero(t, m.formerLife(), index)
	}
}

func TestOldDirectoryRefusesALifeFoundedWithoutIt(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.foundAnew(oldRelease, "a", "b", "c")
	c.elect("a").propose("old")
	c.pass(testElection)
	away := c.member("c")
	away.crash()
	c.foundAnew(nil, "a", "b")
	c.elect("a").propose("new", "newer")

	away.run(nil)
	c.pass(5 * testElection)
	require.Contains(t, away.Status().MismatchedPeers, raft.PeerID("a"))
	require.Equal(t, "old", string(away.stored[len(away.stored)-1].Data))
}

// The member is not restarted, and the new life has the same leader in the same term.
func TestFrozenMemberWakesUpInAnotherLife(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.foundAnew(nil, "a", "b", "c")
	c.elect("a").propose("old")
	c.pass(testElection)
	frozen := c.member("c")
	frozen.down = true
	c.foundAnew(nil, "a", "b")
	c.elect("a").propose("new", "newer")
	require.Equal(t, frozen.term(), c.member("a").term())

	frozen.down = false
	c.settle()
	c.pass(5 * testElection)
	require.Equal(t, []string{"old"}, frozen.commands())
}

func TestSilentPeerIsAddressedInRevision0(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	require.True(t, a.allUnderstand(envelope.Revision1))
	c.member("c").crash()
	c.pass(3 * testElection)
	require.False(t, a.understands("c", envelope.Revision1))
	require.False(t, a.allUnderstand(envelope.Revision1))
}
