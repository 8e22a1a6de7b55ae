package core

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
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

// A leader that lacks committed entries can exist if a lost quorum was replaced, and a member from
// before that returns. Its log could follow that leader, but the state that it keeps could not.
func TestEntriesInAKeptStateStay(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a").propose("x", "y")
	c.pass(2 * testHeartbeat)
	b := c.member("b")
	last := b.log.Last()
	b.adjust = func(o *Options) { o.DurableState, o.Kept = true, last.Index }
	b.restart()
	b.pump()
	require.Equal(t, []string{"x", "y"}, b.commands(), "no leader has to say that they are committed")

	first, _ := b.log.TermAt(1)
	other, _ := raft.MakeEntry(nil, 2, 2, raft.EntryCommand, []byte("z"))
	b.from("c", 2, &message.AppendEntries{Prev: raft.LogID{Term: first, Index: 1},
		Entries: []raft.Entry{other}})
	require.Equal(t, last, b.log.Last())
	conf := *b.configuration()
	b.from("c", 2, &message.InstallSnapshot{Meta: raft.SnapshotMeta{
		Last: raft.LogID{Term: 2, Index: last.Index}, Configuration: conf}})
	for _, m := range c.inFlight {
		r, ok := m.Body.(*message.InstallSnapshotReply)
		require.False(t, ok && r.Done, "it does not have what this snapshot covers")
	}
}

// hearsOfANewTerm lets b lead a new term and commit a command in it. Then f learns of it, while its
// disk hangs.
func hearsOfANewTerm(t *testing.T, c *cluster, f *member) {
	c.cut(f.id)
	c.member("a").restart()
	c.now += testElection
	b := c.elect("b")
	b.propose("y")
	c.settle()
	f.hold = true
	c.lose = nil
	c.pass(5 * testHeartbeat)
	require.Equal(t, b.term(), f.term())
	require.Less(t, f.hard.Term, b.term(), "a crash would take it back to an earlier term")
}

// Otherwise a snapshot could be on disk before the term in which its last entry was committed.
// After a crash the member would be back in a term whose leader may lack that entry.
func TestNothingIsAppliedBeforeTheTermIsDurable(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a, f := c.elect("a"), c.member("c")
	c.settle()
	c.cut("c")
	a.propose("x")
	c.settle()
	hearsOfANewTerm(t, c, f)
	require.Equal(t, c.member("b").Status().Committed, f.Status().Committed)
	require.Empty(t, f.commands())
	f.hold = false
	f.finishWrites(len(f.writes))
	f.pump()
	require.Equal(t, []string{"x", "y"}, f.commands())
}

// The snapshot would be on disk before the term, too: see the test above.
func TestNoInstallBeforeTheTermIsDurable(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.elect("a")
	c.member("c").crash()
	for range 20 {
		c.member("a").propose("x")
		c.settle()
	}
	for _, id := range []raft.PeerID{"a", "b"} {
		c.member(id).save()
	}
	c.settle()
	f := c.member("c")
	f.start()
	hearsOfANewTerm(t, c, f)
	require.Nil(t, f.install)
	f.hold = false
	f.finishWrites(len(f.writes))
	c.pass(5 * testHeartbeat)
	require.NotNil(t, f.install)
}
