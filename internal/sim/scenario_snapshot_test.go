package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/register"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

// behind makes a member need a snapshot: while it is cut off, the leader takes a snapshot and
// compacts its log.
func (c *Cluster) behind() (leader, late *member) {
	leader = c.elect()
	c.elapse(c.swarm.Election)
	late = c.but(leader)[0]
	c.cutFor(never, []int{late.Index}, c.others(late.Index))
	for range 5 {
		c.writeTo(leader, commands{n: 8, bytes: 20})
		c.elapse(c.swarm.Election / 10)
	}
	leader.snapshots.Request()
	c.elapse(c.swarm.Election)
	c.check(leader.Status.First > late.Status.Last.Index+1, "I35 not vacuous", "nothing was compacted")
	return leader, late
}

// mend ends all cuts.
func (c *Cluster) mend() {
	for _, l := range c.links {
		l.cuts = [lanes]int{}
	}
}

// A member that installs a snapshot loses power after each file operation: while it receives the
// snapshot, publishes it, resets its log, restores its state, and removes old files.
func TestScenarioCrashAtEveryStepOfAnInstall(t *testing.T) {
	slow.Test(t)
	everyStep(t, func(c *Cluster, n int) *member {
		_, late := c.behind()
		late.disk.FS.StopAfter(n)
		c.mend()
		return late
	})
}

// The same for a member that takes a snapshot, compacts its log and removes segments.
func TestScenarioCrashAtEveryStepOfASave(t *testing.T) {
	slow.Test(t)
	everyStep(t, func(c *Cluster, n int) *member {
		l, _ := c.behind()
		for range 5 {
			c.writeTo(l, commands{n: 8, bytes: 100})
			c.elapse(c.swarm.Election / 10)
		}
		l.disk.FS.StopAfter(n)
		l.snapshots.Request()
		c.elapse(c.swarm.Election)
		c.mend()
		return l
	})
}

// everyStep plays a scenario again and again. Each time the power fails one file operation later,
// until everything is done before.
func everyStep(t *testing.T, script func(c *Cluster, n int) *member) {
	const most = 120
	for n := range most {
		crashed := false
		swarm := calm(3)
		swarm.Keys, swarm.SegmentBytes = 4, 2048
		playIn(t, swarm, func(c *Cluster) {
			m := script(c, n)
			life := m.Life
			c.elapse(3 * c.swarm.Election)
			crashed = m.Life != life
			m.disk.FS.StopAfter(1 << 30)
		})
		if !crashed && n > 20 {
			t.Logf("done after %d file operations", n)
			return
		}
	}
	t.Fatalf("after %d file operations it is still not done", most)
}

// A snapshot is installed after the log has already brought the entries that it covers, and more,
// while the state machine is behind. Nothing is reset or restored, and the entries to be applied
// stay in the log.
func TestScenarioLogOvertakesTheSnapshot(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l, late := c.behind()
		c.swarm.ApplyTime = c.swarm.Election
		late.snapshots.Held = true
		c.mend()
		c.elapse(2 * c.swarm.Heartbeat)
		c.check(!late.snapshots.Idle(), "I35 not vacuous", "nothing is being installed")
		meta, _ := l.snapshots.Files.Newest()
		state, _ := l.snapshots.Machine.Snapshot()
		l.crash(true, never)
		other := c.but(l, late)[0] // it has compacted nothing
		c.elect(other)
		ok := c.runWhile(func() bool { return late.Status.Committed <= meta.Last.Index },
			c.now+10*c.swarm.Election)
		c.check(ok && late.Status.Applied < meta.Last.Index, "I35 not vacuous", "the log is not faster")
		w, err := late.snapshots.Files.Create(meta)
		if err == nil {
			_, _ = w.Write(state.(*register.Pinned).Stream)
			meta, err = w.Commit()
		}
		c.check(err == nil, "I35 not vacuous", "publish: %v", err)
		c.history.Published(late.Member, meta)
		reader, err := late.snapshots.Files.Open(meta.Last)
		c.check(err == nil, "I35 not vacuous", "open: %v", err)
		late.input(func() { late.in.Installed = []decide.InstallEnd{{Meta: meta, Reader: reader}} })
		c.check(late.Status.First <= late.Status.Applied+1, "I27 snapshots never go back",
			"the log was compacted up to %d, applied is %d", late.Status.First-1, late.Status.Applied)
		c.swarm.ApplyTime = c.swarm.Heartbeat / 100
		c.elapse(5 * c.swarm.Election)
		late.snapshots.Release()
		l.restartAfter(0)
	})
}

// A message that names a snapshot in contradiction to committed entries is ignored (I27).
func TestScenarioSnapshotAgainstTheCommittedEntry(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.writeTo(l, commands{n: 8, bytes: 20})
		c.elapse(c.swarm.Election)
		f := c.but(l)[0]
		was := f.Status
		conf := raft.Configuration{Voters: was.Configuration.Voters[:1], Index: 1}
		first := raft.LogID{Term: 1, Index: 1}
		for _, last := range []raft.LogID{{Index: 1}, first, was.Last, {Term: 9, Index: 99}} {
			f.receive(transport.Encode(nil, &raft.Message{
				Cluster: "sim", Group: swarm.Group, From: l.ID, To: f.ID, Term: was.Term,
				Body: &message.InstallSnapshot{Meta: raft.SnapshotMeta{Last: last, Configuration: conf}},
			}))
			c.check(f.snapshots.Idle() && f.Status.Last == was.Last && f.Status.Committed == was.Committed &&
				f.Status.Configuration.Index == was.Configuration.Index, "I27 snapshots never go back",
				"m%d accepts a snapshot at %v", f.Index, last)
		}
	})
}

// The newest snapshot is damaged: the member starts from the older one, which the log still
// reaches. If all are damaged, the member starts without their state, does not lead, and installs
// the leader's.
func TestScenarioDamagedSnapshot(t *testing.T) {
	slow.Test(t)
	for _, all := range []bool{false, true} {
		swarm := calm(3)
		swarm.Limits.TrailingEntries = 0
		playIn(t, swarm, func(c *Cluster) {
			l := c.elect()
			for range 3 {
				for range 20 {
					c.writeTo(l, commands{n: 8, bytes: 100})
					c.elapse(c.swarm.Election / 10)
				}
				l.snapshots.Request()
				c.elapse(c.swarm.Election)
			}
			kept := l.snapshots.Files.All()
			newest := kept[0].Last
			l.crash(true, never)
			if !all {
				kept = kept[:1]
			}
			for _, meta := range kept {
				last := meta.Last
				l.snapshots.Flip(fmt.Sprintf("snap/snap-%020d-%010d/state", last.Index, last.Term), 3, 3)
			}
			l.restartAfter(0)
			c.elapse(c.swarm.Election / 10)
			c.check(l.up() && l.Status.LacksState == all &&
				l.Status.Snapshot.Last.Index < newest.Index, "I29 corruption is loud",
				"m%d starts from a damaged snapshot: %v", l.Index, l.cause)
			c.elapse(10 * c.swarm.Election)
			c.check(!l.Status.LacksState && (!all || l.Status.Snapshot.Last.Index >= newest.Index),
				"I29 corruption is loud", "m%d does not get the state that it lacks", l.Index)
		})
	}
}

// All snapshots of a member are damaged, and its log has entries that the only other running voter
// lacks. It brings that voter up to date, which then leads.
func TestScenarioDamagedSnapshotAndLongestLog(t *testing.T) {
	swarm := calm(3)
	swarm.Limits.TrailingEntries = 0
	playIn(t, swarm, func(c *Cluster) {
		l := c.elect()
		for range 20 {
			c.writeTo(l, commands{n: 8, bytes: 100})
			c.elapse(c.swarm.Election / 10)
		}
		l.snapshots.Request()
		c.elapse(c.swarm.Election)
		others := c.others(l.Index)
		c.cut([]int{l.Index}, others)
		c.writeTo(l, commands{n: 8, bytes: 100})
		c.elapse(c.swarm.Election / 10)
		kept := l.snapshots.Files.All()
		l.crash(true, never)
		c.members[others[0]].crash(true, never)
		for _, meta := range kept {
			last := meta.Last
			l.snapshots.Flip(fmt.Sprintf("snap/snap-%020d-%010d/state", last.Index, last.Term), 3, 3)
		}
		c.mend()
		l.restartAfter(0)
		c.elapse(c.swarm.Election / 10)
		c.check(l.Status.LacksState, "I35 not vacuous", "m%d has all of its state", l.Index)
		c.elapse(30 * c.swarm.Election)
		c.check(c.leader() == c.members[others[1]], "I29 corruption is loud", "the other does not lead")
		c.check(!l.Status.LacksState, "I29 corruption is loud", "m%d has not got its state", l.Index)
	})
}

// A member responds, and can't install the snapshot that it needs. It delays the compaction of the
// leader's log for a while, and not forever.
func TestScenarioLogIsNotKeptForever(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l, late := c.behind()
		c.mend()
		c.cut([]int{late.Index}, c.others(late.Index), fetches)
		var halfway raft.Index
		for i := range 30 {
			c.writeTo(l, commands{n: 8, bytes: 20})
			c.elapse(c.swarm.Election)
			l.snapshots.Request()
			if i == 12 {
				halfway = l.Status.Last.Index
			}
		}
		c.check(late.Status.Installing.Last.Index > 0, "I35 not vacuous", "nothing is being installed")
		c.check(l.Status.First > halfway, "I31 bounds",
			"m%d keeps its log from %d on for a member without progress, its snapshot is at %d", l.Index,
			l.Status.First, l.Status.Snapshot.Last.Index)
	})
}

// A member begins to install a snapshot, and then gets the entries from another leader. The next
// snapshot that it takes itself makes what it has received useless, so that is removed.
func TestScenarioAbandonedInstall(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		c.swarm.SnapshotPadding = 5 << 19 // several chunks
		l, late := c.behind()
		c.mend()
		c.await("the first chunk arrives", func() bool {
			names, _ := late.disk.FS.List("snap")
			return slices.ContainsFunc(names, func(s string) bool { return strings.HasPrefix(s, "recv-") })
		}, c.now+2*c.swarm.Election)
		l.crash(true, never)
		next := c.elect(c.but(l, late)...) // it has compacted nothing
		c.await("the log brings the rest", func() bool {
			return late.Status.Applied == next.Status.Last.Index
		}, c.now+10*c.swarm.Election)
		late.snapshots.Request()
		c.elapse(c.swarm.Election)
		late.checkLeftovers()
		l.restartAfter(0)
	})
}

// A follower forwards a command, and installs a snapshot that covers it before the leader's reply
// arrives. Nobody can tell the result any longer, but the command must not be reported as not
// appended: it is committed.
func TestScenarioReplyAfterTheSnapshot(t *testing.T) {
	play(t, 3, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		f, replies := c.but(l)[0], false
		c.filter = func(_, to int, data []byte) int {
			msg := c.decoded(data)
			_, reply := msg.Body.(*message.ProposeReply)
			return int(record.Bit(to != f.Index || (len(entriesOf(&msg)) == 0 && (replies || !reply))))
		}
		o := c.writeOne(f)
		for range 5 {
			c.elapse(c.swarm.Election / 10)
			c.writeTo(l, commands{n: 8, bytes: 20})
		}
		l.snapshots.Request()
		c.await("the follower has the snapshot", func() bool {
			return o.Logged > 0 && f.Status.Applied >= o.Logged
		}, c.now+10*c.swarm.Election)
		c.check(o.Fate == checkers.Open, "I35 not vacuous", "the reply has arrived before")
		replies = true
		c.elapse(c.swarm.Election)
		c.filter = nil
		c.writeOne(l)
		c.elapse(c.swarm.Election)
		c.check(o.Fate == checkers.Unknown, "I21 one outcome", "the outcome of the command is %d", o.Fate)
	})
}

// A follower is slow to apply its command, and installs a snapshot of the next leader that covers
// it. The snapshot does not show whether the command has survived the change of leader.
func TestScenarioSnapshotOfALaterTerm(t *testing.T) {
	w := calm(3)
	w.Limits.MaxApplyBytes = 1
	playIn(t, w, func(c *Cluster) {
		l := c.elect()
		c.elapse(c.swarm.Election)
		f, next := c.but(l)[0], c.but(l)[1]
		f.hang()
		c.writeOne(l) // fills the follower's apply queue
		c.elapse(c.swarm.Election / 2)
		o := c.writeOne(f)
		c.elapse(c.swarm.Election / 2)
		c.filter = func(_, to int, data []byte) int {
			msg := c.decoded(data)
			return int(record.Bit(to != f.Index || len(entriesOf(&msg)) == 0))
		}
		c.askTransfer(l, next.ID)
		c.elect(next)
		for range 5 {
			c.writeTo(next, commands{n: 8, bytes: 20})
			c.elapse(c.swarm.Election / 10)
		}
		next.snapshots.Request()
		c.await("the command has an outcome", func() bool { return o.err != nil },
			c.now+10*c.swarm.Election)
		c.filter = nil
		c.check(errors.Is(o.err, raft.ErrCompacted), "I35 not vacuous", "it has failed with %v", o.err)
		c.check(o.Fate == checkers.Unknown, "I21 one outcome", "the outcome of the command is %d", o.Fate)
	})
}

// Covered entries are kept for slow members, up to a limit in bytes.
func TestScenarioTrailingBytes(t *testing.T) {
	slow.Test(t)
	swarm := calm(3)
	swarm.ValueBytes, swarm.SegmentBytes = 4000, 64<<10
	swarm.Limits.TrailingEntries, swarm.Limits.TrailingBytes = 1<<20, 300<<10
	playIn(t, swarm, func(c *Cluster) {
		l := c.elect()
		for range 50 {
			c.writeTo(l, commands{n: 8, bytes: 4000})
			c.elapse(c.swarm.Election / 4)
		}
		l.snapshots.Request()
		c.elapse(c.swarm.Election)
		c.check(l.Status.Snapshot.Last.Index > 300, "I35 not vacuous", "nothing is covered")
		kept, most := 0, 300<<10+256<<10 // the log counts in steps of 256 KiB
		for i := l.Status.First; i <= l.Status.Snapshot.Last.Index; i++ {
			kept += 4000
		}
		c.check(kept <= most, "I31 bounds",
			"m%d keeps %d bytes that its snapshot covers, the limit is %d", l.Index, kept, most)
	})
}
