package sim

import (
	"errors"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/mistakes"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/sim/swarm"
	"github.com/jraft-go/jraft/internal/test/slow"
	"github.com/jraft-go/jraft/raft"
)

// witnessed is a calm cluster of some full voters and a witness, with a spare machine of each kind.
func witnessed(full int) *swarm.Swarm {
	w := roomy(full+1, 2)
	w.KeepSnapshots, w.Witnesses.Machines = 1, 1<<full|1<<(full+2)
	return w
}

// cast names the machines of such a cluster.
type cast struct {
	leader, witness         *member
	others                  []*member // the full voters that follow
	spareFull, spareWitness *member
}

func (c *Cluster) cast() cast {
	l, n := c.elect(), c.swarm.Members
	c.elapse(c.swarm.Election)
	others := slices.DeleteFunc(slices.Clone(c.members[:n-1]), func(m *member) bool { return m == l })
	return cast{l, c.members[n-1], others, c.members[n], c.members[n+1]}
}

// writeAndCompact commits commands that fill some segments. Then every running member takes a
// snapshot.
func (c *Cluster) writeAndCompact(l *member) {
	o := c.writeTo(l, commands{n: 8, bytes: 4000})
	c.elapse(c.swarm.Election / 2)
	c.check(o.Fate == checkers.Acked, "I38 a healthy majority serves", "%v%s", o.err, c.summary())
	for _, m := range c.members {
		if m.up() && m.snapshots.Applier.Applied() > 0 {
			m.snapshots.Request()
		}
	}
	c.elapse(c.swarm.Election / 2)
}

// add returns the edit that adds a machine as the kind that it runs as.
func add(m *member) []message.Edit { return addAs(m.Witness, m) }

func addAs(witness bool, m *member) []message.Edit {
	edits := edit(message.EditAdd, m)
	edits[0].Peers[0].Priority = swarm.Kind(witness)
	return edits
}

func swap(old, next *member) []message.Edit {
	return append(add(next), edit(message.EditRemove, old)...)
}

// answers requires the answer to a change.
func (c *Cluster) answers(l *member, edits []message.Edit, want error) {
	r := c.change(l, edits)
	c.check(r.Answered && errors.Is(r.Err, want), "I19 answers tell the truth", "%v, and not %v%s",
		r.Err, want, c.summary())
}

// awaitService requires that a full voter leads soon, and acknowledges a write.
func (c *Cluster) awaitService() *member {
	c.retryUntilAcked("a write is acknowledged", c.now+30*c.swarm.Election, func() *op {
		if l := c.leader(); l != nil {
			return c.writeOne(l)
		}
		return nil
	})
	return c.leader()
}

// damageSnapshot flips a bit in the state of the only snapshot of a member that is down.
func (m *member) damageSnapshot() {
	names, _ := m.disk.FS.List("snap")
	at := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "snap-") })
	m.c.check(at >= 0, "I35 not vacuous", "m%d has no snapshot", m.Index)
	m.snapshots.Flip(path.Join("snap", names[at], "state"), 0, 0)
}

// The leader is lost with writes that only the witness has, too. The witness has kept them through
// its snapshots. It passes them on and hands over, and takes no command and no lease meanwhile.
func TestScenarioWitnessPassesOnEntriesAndHandsOver(t *testing.T) {
	w := witnessed(2)
	w.Leases, w.Limits.ClockDrift = swarm.Leases{On: true, Reads: 1<<5 - 1}, swarm.ClockDrift
	playIn(t, w, func(c *Cluster) {
		x := c.cast()
		late := x.others[0]
		late.crash(true, never)
		c.writeAndCompact(x.leader)
		x.leader.crash(true, never)
		late.restartAfter(0)
		c.elect(x.witness)
		// The witness can't begin the transfer yet when the first forwarded command arrives.
		mend := c.cut([]int{x.witness.Index}, []int{late.Index}, bulk)
		c.after(3*c.swarm.Heartbeat, mend)
		c.elapse(3 * c.swarm.Heartbeat / 2)
		for ; c.leader() == x.witness; c.elapse(c.swarm.LinkDelay) {
			c.check(c.now < 30*c.swarm.Election, "I33 convergence", "the witness stays%s", c.summary())
			c.writeOne(late)
		}
		c.awaitService()
		x.leader.restartAfter(0)
		c.writeAndCompact(late)
		c.check(c.history.Bytes(x.witness.Member) == 0, "I31 bounds",
			"the witness keeps entries that all have%s", c.summary())
	})
}

// limited is a group with a witness whose limit a few large commands reach.
func limited(full int) *swarm.Swarm {
	w := witnessed(full)
	w.Limits.CatchUpBytes, w.SegmentBytes = 640<<10, 256<<10
	w.MakeRoom(64 << 10)
	return w
}

// fillWitness writes until the leader refuses, which it must do near the limit.
func (c *Cluster) fillWitness(x cast) {
	for {
		o := c.writeTo(x.leader, commands{n: 2, bytes: c.swarm.ValueBytes})
		c.elapse(2 * c.swarm.Heartbeat)
		keeps, limit := int64(c.history.Bytes(x.witness.Member)), c.swarm.Limits.CatchUpBytes
		c.check(keeps < 3*limit, "I31 bounds", "the witness keeps %d bytes", keeps)
		if o.Fate != checkers.Acked {
			c.check(errors.Is(o.err, raft.ErrDiskFull) && keeps >= limit, "I21 refusals have a reason",
				"%v, although the witness keeps only %d bytes", o.err, keeps)
			return
		}
	}
}

// A full voter is lost for good. Writes stop at the witness's limit, until that voter is replaced.
func TestScenarioWitnessAtItsLimit(t *testing.T) {
	playIn(t, limited(2), func(c *Cluster) {
		x := c.cast()
		x.others[0].stopForGood()
		c.fillWitness(x)
		c.answers(x.leader, swap(x.others[0], x.spareFull), nil)
		c.awaitService()
	})
}

// A witness that is at its limit restarts, and gets only heartbeats. So it can't learn what is
// committed, and can drop nothing. The two full voters serve without it.
func TestScenarioWitnessWithoutEntriesBlocksNoWrites(t *testing.T) {
	playIn(t, limited(2), func(c *Cluster) {
		x := c.cast()
		x.others[0].crash(true, never)
		c.fillWitness(x)
		c.cut(c.others(x.witness.Index), []int{x.witness.Index}, bulk)
		x.witness.crash(true, 0)
		x.others[0].restartAfter(c.swarm.Election / 2) // by then the witness follows the leader, and won't campaign
		c.elapse(5 * c.swarm.Election)
		c.check(x.witness.Status.Witness.Full(), "I35 not vacuous", "the witness has room")
		c.awaitService()
	})
}

// Two of three full voters are no majority beside a witness, but every majority has one of them.
// So the witness keeps nothing for the third, and never reaches its limit.
func TestScenarioWitnessKeepsNothingWithThreeFullVoters(t *testing.T) {
	playIn(t, limited(3), func(c *Cluster) {
		x := c.cast()
		x.others[0].crash(true, never)
		for range 12 {
			o := c.writeTo(x.leader, commands{n: 2, bytes: c.swarm.ValueBytes})
			c.elapse(2 * c.swarm.Heartbeat)
			c.check(o.Fate == checkers.Acked, "I38 a healthy majority serves", "%v", o.err)
		}
	})
}

// The witness reaches its limit during a restore. The voter that comes back needs the state, which
// a database can't save before the restore ends. So the restore is aborted despite the limit.
func TestScenarioWitnessIsFullInARestore(t *testing.T) {
	w := limited(2)
	w.Databases = 0b11
	playIn(t, w, func(c *Cluster) {
		x := c.cast()
		x.others[0].crash(true, never)
		for newest := (raft.SnapshotMeta{}); !newest.Mark; {
			c.writeAndCompact(x.leader)
			newest, _ = x.leader.snapshots.Files.Newest()
		}
		x.leader.proposeChunk(&message.RestoreChunk{ID: 1, Data: []byte("first")}, &chunk{})
		c.fillWitness(x)
		c.filter = c.losesRelays // otherwise it would get the entries from the witness
		x.others[0].restartAfter(0)
		c.awaitService()
		c.check(c.report.Snapshots.Abandoned > 0, "I35 not vacuous", "no restore was in the way")
	})
}

// A large entry that only the witness has is lost again and again. Another leader would send a
// snapshot instead. The witness has none, and keeps trying.
func TestScenarioWitnessRepeatsALargeEntry(t *testing.T) {
	const large = 1 << 20
	w := witnessed(2)
	w.MakeRoom(large)
	w.SegmentBytes = 2 * large
	playIn(t, w, func(c *Cluster) {
		x := c.cast()
		x.others[0].crash(true, never)
		c.writeTo(x.leader, commands{n: 1, bytes: large})
		c.writeAndCompact(x.leader)
		x.leader.crash(true, never)
		x.others[0].restartAfter(0)
		c.filter = func(_, _ int, data []byte) int { return int(record.Bit(len(data) < large)) }
		c.elect(x.witness)
		c.elapse(6 * c.swarm.Election)
		c.check(x.others[0].Status.Committed < x.witness.Status.Committed, "I35 not vacuous",
			"the entry has arrived")
		c.filter = nil
		c.awaitService()
	})
}

// The witness can commit nothing without a voter that needs a snapshot, and that may not lead. So
// it can't hand over either. It is blocked, and the voter that it has sent its log replaces it.
func TestScenarioWitnessNeedsAFarVoter(t *testing.T) {
	playIn(t, witnessed(4), func(c *Cluster) {
		x := c.cast()
		near, far := x.others[0], x.others[1]
		c.answers(x.leader, priorities(raft.NeverLeader, far), nil)
		c.leaveWitnessAhead(x, near, far)
		c.elect(x.witness)
		c.awaitService()
	})
}

// A second witness is refused. It could skip entries that a majority has only on the first.
func TestScenarioWitnessCannotHaveASecond(t *testing.T) {
	playIn(t, witnessed(3), func(c *Cluster) {
		x := c.cast()
		r := c.change(x.leader, add(x.spareWitness))
		x.others[0].crash(true, never)
		x.spareWitness.crash(true, never)
		c.writeAndCompact(x.leader)
		x.spareWitness.restartAfter(0)
		c.elapse(2 * c.swarm.Election)
		c.check(errors.Is(r.Err, raft.ErrBadConfiguration), "I19 answers tell the truth", "%v", r.Err)
	})
}

// A new witness skips what the leader has compacted. So it can't replace the one that keeps those
// entries for a voter that is down, until that voter has them.
func TestScenarioWitnessIsReplaced(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		x.others[0].crash(true, never)
		c.writeAndCompact(x.leader)
		c.answers(x.leader, swap(x.witness, x.spareWitness), raft.ErrCatchUp)
		c.check(c.report.Witnesses.Skipped > 0, "I35 not vacuous", "the new witness has skipped nothing")
		x.others[0].restartAfter(0)
		c.answers(x.leader, swap(x.witness, x.spareWitness), nil)
	})
}

// The witness takes a snapshot while its disk hangs, and loses power. It still has its log.
func TestScenarioWitnessKeepsItsLog(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		x.witness.disk.Held = true
		c.writeAndCompact(x.leader)
		c.check(x.witness.Status.Committed > x.witness.Durable.Last(), "I35 not vacuous", "it is durable")
		c.cutFor(never, []int{x.witness.Index}, c.others(x.witness.Index))
		x.witness.crash(true, 0)
		x.witness.disk.Held = false
		c.elapse(c.swarm.Election)
		c.check(c.report.Witnesses.Skipped == 0, "I27 snapshots never go back",
			"the witness resets its log to its own snapshot")
	})
}

// leaveWitnessAhead makes a majority of the witness and two of four full voters, and stops the
// rest. Only the witness has the whole log. Near reaches its beginning, and far needs a snapshot.
func (c *Cluster) leaveWitnessAhead(x cast, near, far *member) {
	far.crash(true, never)
	c.writeAndCompact(x.leader)
	near.crash(true, never)
	c.writeAndCompact(x.leader)
	for _, m := range append([]*member{x.leader}, x.others...) {
		m.crash(true, never)
	}
	near.restartAfter(0)
	far.restartAfter(0)
}

// The witness leads a voter that needs a snapshot, and offers none: the voter is too far behind, or
// its own snapshot is damaged.
func TestScenarioWitnessOffersNoSnapshot(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		playIn(t, witnessed(4), func(c *Cluster) {
			x := c.cast()
			near, far := x.others[0], x.others[1]
			c.writeAndCompact(x.leader)
			c.leaveWitnessAhead(x, near, far)
			if damaged {
				far.damageSnapshot()
			}
			c.elect(x.witness)
			c.check(far.Status.LacksState == damaged, "I35 not vacuous", "its state%s", c.summary())
			c.awaitService()
		})
	}
}

// The only voter that may lead loses its disk, and needs a snapshot. The witness brings the other,
// which has the priority NeverLeader, up to date, and gives way to it.
func TestScenarioWitnessStepsDownForAFullVoter(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		late := x.others[0]
		c.answers(x.leader, priorities(raft.NeverLeader, late), nil)
		c.writeAndCompact(x.leader)
		late.crash(true, never)
		c.writeAndCompact(x.leader)
		x.leader.loseDisk(c.first, &episode{})
		late.restartAfter(0)
		c.elect(x.witness)
		c.elect(x.leader)
	})
}

// A leader has lost its state, and its log does not reach back to the other full voter's. It gives
// way to the witness, whose log does.
func TestScenarioWitnessReplacesALeaderWithoutState(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		late := x.others[0]
		late.crash(true, never)
		c.writeAndCompact(x.leader)
		x.leader.crash(true, 0)
		x.leader.damageSnapshot()
		late.restartAfter(0)
		c.filter = func(from, _ int, data []byte) int {
			_, asks := c.decoded(data).Body.(*message.RequestVote)
			return int(record.Bit(from != x.witness.Index || !asks)) * c.losesRelays(0, 0, data)
		}
		c.elapse(c.swarm.Election / 2)
		c.elect(x.leader)
		c.check(x.leader.Status.LacksState, "I35 not vacuous", "the leader has its state")
		c.filter = c.losesRelays // otherwise the late voter would get the entries from the witness as a follower
		c.awaitService()
	})
}

// A machine that runs as the wrong kind is not added. A voter that is emptied and started as the
// wrong kind does not get its vote back.
func TestScenarioWitnessOfTheWrongKind(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		c.answers(x.leader, addAs(false, x.spareWitness), raft.ErrBadConfiguration)
		c.answers(x.leader, append(addAs(true, x.spareFull), edit(message.EditRemove, x.witness)...),
			raft.ErrBadConfiguration)
		for _, m := range []*member{x.witness, x.others[0]} {
			m.changeKind(&episode{})
			c.elapse(3 * c.swarm.Election)
			c.check(slices.Contains(x.leader.Status.NoVote, m.ID), "I37 incarnations", "%s", c.summary())
			c.correctKinds()
			c.await("every voter counts", c.allVotersListed, c.now+10*c.swarm.Election)
		}
	})
}

// The leader does not learn that the new member is a witness, because the replies to its heartbeats are lost.
func TestScenarioWitnessIsMistakenForAFullMember(t *testing.T) {
	playIn(t, witnessed(2), func(c *Cluster) {
		x := c.cast()
		c.filter = func(from, _ int, data []byte) int {
			_, tellsKind := c.decoded(data).Body.(*message.HeartbeatReply)
			return int(record.Bit(from != x.spareWitness.Index || !tellsKind))
		}
		c.answers(x.leader, addAs(false, x.spareWitness), raft.ErrCatchUp)
		c.check(x.spareWitness.Status.Last.Index == 0, "I77 a witness is no source of state", "it has taken entries as a full member")
		c.filter = nil
	})
}

// A recovery names no witness, and is not made on one. The witness is added again afterwards.
func TestScenarioWitnessAfterARecovery(t *testing.T) {
	playIn(t, witnessed(4), func(c *Cluster) {
		x := c.cast()
		c.writeAndCompact(x.leader)
		for _, m := range x.others {
			m.stopForGood()
		}
		c.elapse(5 * c.swarm.Election)
		for _, on := range []*member{x.leader, x.witness} {
			err := on.resetPeers([]*member{x.leader, x.witness})
			c.check(errors.Is(err, raft.ErrBadConfiguration), "I19 answers tell the truth", "%v", err)
		}
		x.witness.switchOff()
		err := x.leader.resetPeers([]*member{x.leader})
		c.check(err == nil, "I19 answers tell the truth", "%v", err)
		x.witness.loseDisk(raft.Configuration{}, &episode{})
		x.witness.restartAfter(0)
		c.answers(c.awaitService(), append(add(x.spareFull), add(x.witness)...), nil)
		c.check(x.leader.Status.Role == core.Leader, "I34 stable leadership", "%s", c.summary())
	})
}

// Versions are rolled out, and states are compared, in a group whose witness has neither.
func TestScenarioWitnessDuringVersionRollouts(t *testing.T) {
	slow.Test(t)
	for seed := range uint64(max(*programsFlag, 4)) {
		r := Run(Config{Seed: *fromFlag + seed, Script: func(c *Cluster) {
			c.operate(mistakes.RunWitness)
		}})
		report(t, r.Failure)
		require.Positive(t, r.Mistakes["rolls out a version beside a witness"])
	}
}

func (c *Cluster) losesRelays(_, _ int, data []byte) int {
	_, relays := c.decoded(data).Body.(*message.Relay)
	return int(record.Bit(!relays))
}
