package core

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// compacted returns a leader whose log begins after what member c has.
func compacted(t *testing.T) (*cluster, *member) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	c.member("c").crash()
	for range 100 {
		a.propose("a command of some length")
		c.settle()
	}
	a.save()
	c.settle()
	require.Equal(t, raft.Index(102), a.base.Index, "the log is compacted")
	c.member("c").start()
	c.pass(3 * testHeartbeat)
	return c, a
}

func TestFollowerBehindTheLogInstallsASnapshot(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	require.NotNil(t, f.install)
	require.Equal(t, Install{From: "a", Addr: "a:1", Meta: a.snap}, *f.install)
	require.Equal(t, "snapshot", a.Status().Peers[1].State)
	f.InstallProgress(c.now, a.snap.Last, 77)
	c.pass(2 * testHeartbeat)
	require.Equal(t, int64(77), a.Status().Peers[1].SnapshotBytes)

	f.snap = f.install.Meta // published
	f.Installed(c.now, f.snap, true)
	c.settle()
	a.propose("after")
	c.settle()
	require.Equal(t, []string{"after"}, f.commands())
	require.Equal(t, a.Status().Last, f.Status().Last)
	require.Equal(t, "replicate", a.Status().Peers[1].State)
	f.crash()
	f.start()
	c.pass(3 * testHeartbeat)
	require.Equal(t, []string{"after"}, f.commands(), "and starts from it")
}

func TestCrashBetweenPublishAndResetStarts(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	f.hold = true
	f.snap = f.install.Meta
	f.Installed(c.now, f.snap, true)
	f.pump()
	require.Empty(t, f.base, "the reset is not durable")
	require.NotEqual(t, "replicate", a.Status().Peers[1].State, "and nothing is acknowledged")
	f.crash()
	f.hold = false
	f.start()
	c.pass(5 * testHeartbeat)
	require.Equal(t, a.Status().Last, f.Status().Last)
	require.Equal(t, a.snap.Last, f.base)
}

func TestUnavailableSnapshotIsReplacedByTheNewest(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	old := *f.install
	a.propose("more")
	c.settle()
	a.save()
	f.Installed(c.now, old.Meta, false)
	c.pass(2 * testHeartbeat)
	require.Equal(t, a.snap.Last, f.install.Meta.Last)
	require.NotEqual(t, old.Meta.Last, f.install.Meta.Last)
}

func TestLogIsKeptDuringAnInstall(t *testing.T) {
	for _, keep := range []int{1, 3} { // the log reaches back to the oldest one anyway
		c, a := compacted(t)
		a.o.KeepSnapshots = keep
		f := c.member("c")
		first := a.snap
		for range 4 {
			a.propose("more")
			c.settle()
			a.save()
			c.settle()
		}
		require.Equal(t, first.Last, a.base, "the log after the snapshot is kept during the install")
		f.snap = first
		f.Installed(c.now, first, true)
		c.pass(3 * testHeartbeat)
		require.Equal(t, []string{"more", "more", "more", "more"}, f.commands())
		a.save()
		c.settle()
		require.Less(t, first.Last.Index, a.base.Index, "now it may be compacted")
	}
}

func TestNewLeaderOffersItsOwnSnapshot(t *testing.T) {
	c, a := compacted(t)
	b, f := c.member("b"), c.member("c")
	a.crash()
	c.now += testElection
	c.elect("b")
	c.pass(3 * testHeartbeat)
	require.Equal(t, []string{"c"}, []string{string(f.id)})
	require.Equal(t, b.Status().Last, f.Status().Last, "b has the log: no snapshot is needed")
	require.Equal(t, Install{}, *f.install, "the install is aborted")
}

// The follower answers, but gains nothing. The log is not kept for it. It is told to install the
// newest snapshot once it can make progress again.
func TestStuckInstallDoesNotFillTheLeadersDisk(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	first := a.snap
	more := func() {
		a.propose("more")
		c.settle()
		a.save()
		c.settle()
	}
	more()
	require.Equal(t, first.Last.Index, a.base.Index,
		"the log after the snapshot is kept during the install")
	require.Equal(t, first.Last, f.install.Meta.Last, "and no other snapshot is offered")
	for range 12 {
		f.InstallProgress(c.now, first.Last, f.Status().InstalledBytes+1)
		c.pass(testElection)
	}
	more()
	require.Equal(t, first.Last.Index, a.base.Index, "it gains")
	for range 3 {
		newest := a.snap.Last
		c.pass(11 * testElection)
		require.Equal(t, newest, f.install.Meta.Last, "b has gained nothing for a long time")
		more()
		require.Equal(t, newest.Index, a.base.Index)
	}
}

func TestTrailingEntriesSpareASnapshot(t *testing.T) {
	c := newClusterOf(t, func(o *Options) { o.TrailingEntries = 200 }, "a", "b", "c")
	a := c.elect("a")
	f := c.member("c")
	f.crash()
	for range 100 {
		a.propose("x")
		c.settle()
	}
	a.save()
	c.settle()
	f.start()
	c.pass(3 * testHeartbeat)
	require.Nil(t, f.install)
	require.Len(t, f.commands(), 100)
}

// Fewer large entries are kept than small ones.
func TestTrailingBytesLimitTheTrailingEntries(t *testing.T) {
	c := newClusterOf(t, func(o *Options) {
		o.TrailingEntries, o.TrailingBytes = 1000, 4<<20
		o.MaxCommandBytes, o.MaxPendingBytes = 1<<20, 1<<30
	}, "a")
	a := c.elect("a")
	for range 64 {
		a.propose(strings.Repeat("x", 256<<10))
		c.settle()
	}
	a.save()
	c.settle()
	s := a.Status()
	require.InDelta(t, 16, int(s.Last.Index-s.First), 3, "4 MiB of 256 KiB each are left")
}

func TestEntriesBeforeAFollowersLogAreAcknowledged(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	a := c.elect("a")
	for range 10 {
		a.propose("x")
		c.settle()
	}
	b := c.member("b")
	b.save()
	b.Receive(c.now, raft.Message{
		Cluster: "test", Group: "g", From: "a", To: "b", Term: 1,
		Body: &message.AppendEntries{Prev: raft.LogID{Term: 1, Index: 3}},
	})
	b.pump()
	reply := c.inFlight[len(c.inFlight)-1].Body.(*message.AppendEntriesReply)
	require.False(t, reply.Reject)
	require.Equal(t, raft.Index(12), reply.Match)
}

func TestSnapshotThatTheLogOvertookIsNotRestored(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	late := f.install.Meta
	f.stuck = true
	a.crash()
	c.now += testElection
	b := c.elect("b")
	c.pass(3 * testHeartbeat)
	require.Equal(t, b.Status().Last, f.Status().Last)
	require.Greater(t, f.Status().Committed, late.Last.Index)
	require.Less(t, f.Status().Applied, late.Last.Index, "the state machine is behind")
	f.snap = late
	f.Installed(c.now, late, true) // it was published just before the install was aborted
	f.pump()
	require.Equal(t, late, f.Status().Snapshot)
	require.LessOrEqual(t, f.Status().First, f.Status().Applied+1,
		"entries that are not applied yet are kept")
	f.stuck = false
	f.Applied(c.now, f.applied[len(f.applied)-1].Index)
	c.pass(3 * testHeartbeat)
	require.Len(t, f.commands(), 100)
}

// The same leader offers the same snapshot from another address.
func TestInstallFollowsTheLeadersNewAddress(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	require.Equal(t, "a:1", f.install.Addr)
	for _, body := range []raft.Body{
		&message.Heartbeat{Round: 1, Addr: "a:2"}, &message.InstallSnapshot{Meta: a.snap},
	} {
		f.Receive(c.now, raft.Message{Cluster: "test", Group: "g", From: "a", To: "c", Term: a.term(),
			Body: body})
		f.pump()
	}
	require.Equal(t, Install{From: "a", Addr: "a:2", Meta: a.snap}, *f.install)
}

// A restarted follower first verifies what it has received. That is progress, although it
// reports less than before. So the leader neither offers a newer snapshot, for which all of it
// would be useless, nor compacts the log after this one.
func TestRestartedInstallIsNotAborted(t *testing.T) {
	c, a := compacted(t)
	f, first := c.member("c"), a.snap
	f.InstallProgress(c.now, first.Last, 40_000)
	c.pass(3 * testHeartbeat)
	f.restart()
	for read := range int64(30) {
		a.propose("more")
		c.pass(testElection)
		a.save()
		f.InstallProgress(c.now, first.Last, 1000*read)
	}
	require.Equal(t, first.Last, a.Status().Peers[1].Snapshot.Last)
	require.Equal(t, first.Last, f.install.Meta.Last)
	require.Equal(t, first.Last, a.base, "the log after the snapshot is kept")
}

// A mark is newer, but nobody can install it: the leader would have to save the whole state again,
// and the follower to begin anew.
func TestMetadataOnlySnapshotDoesNotReplaceAnInstall(t *testing.T) {
	c, a := compacted(t)
	f, first := c.member("c"), a.snap
	mark := func() {
		a.propose("more")
		c.settle()
		a.save()
		a.snap.Mark = true
		a.Saved(c.now, a.snap)
		c.settle()
	}
	mark()
	f.InstallProgress(c.now, first.Last, 40_000)
	c.pass(30 * testElection) // the connection is broken
	require.Equal(t, first.Last, f.install.Meta.Last)

	mark()
	require.Greater(t, a.base.Index, first.Last.Index, "the log is not kept for ever")
	c.pass(testElection)
	require.Equal(t, a.snap.Last, f.install.Meta.Last, "so another snapshot is needed")
}

// After each install the leader sends more entries. They would pile up before a disk that hangs.
func TestHungDiskInstallsNoSnapshot(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	f.Installed(c.now, f.install.Meta, false)
	f.hold, f.install = true, nil
	f.from("a", a.term(), &message.AppendEntries{
		Prev: f.Status().Last, Entries: []raft.Entry{{Term: a.term(), Index: f.Status().Last.Index + 1}},
	})
	c.now += testElection
	name := &message.InstallSnapshot{Meta: a.snap}
	f.from("a", a.term(), name)
	require.Nil(t, f.install)

	f.finishWrites(len(f.writes))
	f.from("a", a.term(), name)
	require.Equal(t, a.snap, f.install.Meta, "the disk answers again")
}

// The message is sent once in a heartbeat interval.
func TestReadsDoNotRepeatInstallSnapshot(t *testing.T) {
	c, a := compacted(t)
	named := 0
	c.lose = func(m *raft.Message) bool {
		if only[*message.InstallSnapshot](m) {
			named++
		}
		return false
	}
	for n := range 100 {
		a.Read(c.now, uint64(n)+1)
		c.settle()
	}
	require.Len(t, a.reads, 100)
	require.Zero(t, named)
	c.pass(10 * testHeartbeat)
	require.Equal(t, 10, named)
}

// A restarted follower first verifies what it has. That it advances is progress, although it has
// less than before the restart.
func TestRestartedInstallKeepsTheLog(t *testing.T) {
	c, a := compacted(t)
	f := c.member("c")
	first := f.install.Meta.Last
	f.InstallProgress(c.now, first, 1<<30)
	a.propose("more")
	c.settle()
	a.save() // there is a newer one to be offered
	c.pass(9 * testElection)
	f.restart()
	c.pass(9 * testElection)
	for n := range 10 {
		f.InstallProgress(c.now, first, int64(n+1)<<20)
		a.propose("more")
		c.pass(9 * testElection)
		a.save()
	}
	require.Equal(t, first, f.install.Meta.Last)
	require.LessOrEqual(t, a.Status().First, first.Index+1, "the log after it is kept")
}
