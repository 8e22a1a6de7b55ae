package sim

import (
	"errors"
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	decide "github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/raft"
)

// operation is something that an operator does to a group, or that befalls it.
type operation struct {
	name string
	// begin must not let time pass. It continues through [task.when], and the operation is over when nothing waits.
	begin func(*task)
}

// operations is the table of which TestPairs plays every ordered pair. A new operation needs only a row.
var operations = []operation{
	{founding, (*task).found},
	{"add-voter", func(k *task) { k.changeMembers(func(*member) []message.Edit { return add(k.members[spare]) }) }},
	{"replace-follower", func(k *task) {
		k.changeMembers(func(l *member) []message.Edit { return swap(k.partnerOf(l), k.members[spare]) })
	}},
	{"replace-leader", func(k *task) { k.changeMembers(func(l *member) []message.Edit { return swap(l, k.members[spare]) }) }},
	{"transfer", (*task).transfer},
	{"snapshot", (*task).snapshotAll},
	{"install", (*task).install},
	{"restore", func(k *task) { k.withLeader(func(l *member) { k.restore(l, 0) }) }},
	{"restore-with-skip", func(k *task) { k.withLeader(func(l *member) { k.restore(k.otherVoter(l), maxAhead) }) }},
	{"comparison", (*task).compare},
	{"forced-recovery", (*task).recoverByForce},
	{"stop-leader", func(k *task) { k.withLeader(k.stopGracefully) }},
	{"stop-follower", func(k *task) { k.stopGracefully(k.partnerOf(k.leader())) }},
	{"lose-disk-0", func(k *task) { k.replaceDisk(k.members[0], 0) }},
	{"lose-disk-1", func(k *task) { k.replaceDisk(k.members[1], 0) }},
	{"lose-disk-2", func(k *task) { k.replaceDisk(k.members[2], 0) }},
}

const (
	founding = "founding"
	// spare is the machine that is no member at first.
	spare = 3
)

// partnerOf returns machine 0 or 1, whichever is not m.
func (k *task) partnerOf(m *member) *member {
	if m == k.members[1] {
		return k.members[0]
	}
	return k.members[1]
}

// otherVoter returns a full voter that follows l, or else l.
func (k *task) otherVoter(l *member) *member {
	if m := k.partnerOf(l); m.up() && m.Status.Leader == l.ID && m.Status.Configuration.IsVoter(m.ID) {
		return m
	}
	return l
}

func (k *task) withLeader(then func(*member)) {
	k.when("a full member leads", func() bool { return k.leader() != nil && !k.leader().Witness }, func() { then(k.leader()) })
}

// whenOn is [task.when] for a call on m, which ends if m stops.
func (k *task) whenOn(m *member, what string, cond func() bool, then func()) {
	life := m.Life
	k.when(what, func() bool { return m.Life != life || cond() }, func() {
		if m.Life != life {
			k.outcome = interrupted
			return
		}
		then()
	})
}

// awaitAnswer waits for the answer to a change or a transfer. The checkers hold it to the truth, and to the known errors.
func (k *task) awaitAnswer(m *member, r *checkers.Request) {
	k.whenOn(m, "the request is answered", func() bool { return r.Answered }, func() { k.refusedIf(r.Err != nil) })
}

// found lets machine 0 lead with its existing data, and adds the other members. If that has begun already, the operator
// repeats the first step by mistake, on an empty directory.
func (k *task) found() {
	if k.founded {
		k.replaceDisk(k.members[0], k.ExistingData)
		return
	}
	k.founded = true
	k.changeMembers(func(*member) []message.Edit {
		if k.shape.soleVoter {
			return edit(message.EditAddLearner, k.members[1])
		}
		return append(add(k.members[1]), add(k.members[2])...)
	})
}

func (k *task) changeMembers(edits func(leader *member) []message.Edit) {
	k.withLeader(func(l *member) {
		if !k.survivesChange(l, edits(l)) {
			k.outcome = leftOut
			return
		}
		k.awaitAnswer(l, k.askChange(l, edits(l), 0, 0))
	})
}

func (k *task) transfer() {
	k.withLeader(func(l *member) { k.awaitAnswer(l, k.askTransfer(l, k.partnerOf(l).ID)) })
}

func (k *task) snapshotAll() {
	for _, m := range k.members {
		if m.up() && m.snapshots.Applier.Applied() > 0 {
			k.snapshot(m, func() {})
		}
	}
}

func (k *task) snapshot(m *member, then func()) {
	applied, life, postponed := m.snapshots.Applier.Applied(), m.Life, k.report.Snapshots.Postponed
	replays := m.snapshots.At() > applied
	saved := func() bool { return m.Status.Snapshot.Last.Index >= applied }
	m.snapshots.Request()
	k.when("a snapshot is saved", func() bool {
		return m.Life != life || saved() || replays || k.report.Snapshots.Postponed > postponed
	}, func() {
		k.refusedIf(!saved())
		then()
	})
}

// install keeps entries from a follower until the leader has compacted them.
func (k *task) install() {
	k.withLeader(func(l *member) {
		late := k.partnerOf(l)
		mend, o := k.cut([]int{l.Index}, []int{late.Index}), k.writeOne(l)
		catchUp := func() {
			mend()
			commit := k.history.Commit()
			k.whenOn(late, "the follower catches up", func() bool {
				return late.Status.Applied >= min(commit, k.history.Commit()) || !k.isMember(late)
			}, func() {})
		}
		k.within(k.swarm.Heartbeat, func() bool { return o.Fate == checkers.Acked }, func() {
			if !l.up() || o.Fate != checkers.Acked {
				k.outcome = interrupted
				catchUp()
				return
			}
			k.snapshot(l, catchUp)
		})
	})
}

func (k *task) isMember(m *member) bool {
	_, listed := k.history.Members().Peer(m.ID)
	return listed && !m.gone
}

// restore has m restore the existing data, from a backup whose index is ahead of the log by the given distance.
func (k *task) restore(m *member, distance raft.Index) {
	r := &restore{c: k.Cluster, id: uint64(1 + len(k.restores)), backup: k.firstBackup, sum: raft.Checksum(k.firstBackup)}
	last, state := m.snapshots.At()+distance, k.history.StateAt(1)
	r.machine = decide.NewRestore(r.id, last, int64(len(r.backup)), r.sum, k.swarm.Limits.MaxCommandBytes-message.RestoreHead)
	if distance > 0 {
		r.machine.SkipAbove(0)
	}
	k.history.TakenAt(r.id, last)
	k.history.Backup(r.id, &state)
	r.begin(m)
	k.whenOn(m, "the restore ends", func() bool {
		_, _, over := r.machine.Outcome()
		return over || m.Status.Removed
	}, func() {
		outcome, _, over := r.machine.Outcome()
		k.refusedIf(!over || outcome != raft.Committed)
		r.end(false)
	})
}

func (k *task) compare() {
	k.withLeader(func(l *member) {
		after := l.Status.Committed
		l.input(func() { l.levels.Verifying.After = after })
		compared := func() bool { return k.history.Members().Verification.Index > after }
		k.whenOn(l, "the states are compared", func() bool { return compared() || !k.isMember(l) }, func() {
			k.refusedIf(!compared())
		})
	})
}

// recoverByForce loses machines 0 and 2 for good. If the others elect nobody, it resets the peers as node.ResetPeers allows.
func (k *task) recoverByForce() {
	k.members[0].stopForGood()
	k.members[2].stopForGood()
	k.pause(4*k.swarm.Election, func() {
		survivors := slices.DeleteFunc(slices.Clone(k.members), func(m *member) bool {
			return !m.up() || !m.Status.Configuration.Founded()
		})
		if k.endIf(checkers.LostMajority, len(survivors) == 0) {
			return
		}
		k.resetOn(survivors[0])
	})
}

func (k *task) resetOn(m *member) {
	alone, asked := []*member{m}, m.Life
	m.input(func() { m.in.Compare = of(alone).Voters })
	k.pause(k.swarm.Heartbeat, func() {
		if m.Life != asked {
			k.recoverByForce() // the survivor has stopped meanwhile
			return
		}
		if at := slices.IndexFunc(m.Status.Survivors, func(s core.Survivor) bool { return s.Ahead }); at >= 0 && k.leader() == nil {
			k.resetOn(k.member(m.Status.Survivors[at].ID))
			return
		}
		if l := k.leader(); l != nil {
			m = l
		}
		err := m.resetPeers(alone)
		k.check(err == nil || errors.Is(err, raft.ErrQuorumAvailable), pairEnds, "m%d refuses the reset: %v", m.Index, err)
		k.refusedIf(err != nil)
		life := m.Life
		k.when("the recovered group commits", func() bool {
			return err != nil || m.Life != life || (m == k.leader() && m.Status.Committed == m.Status.Last.Index)
		}, func() {
			if m.Life != life {
				k.recoverByForce()
			}
		})
	})
}

// stopGracefully does what node.Stop does, and starts the member again.
func (k *task) stopGracefully(m *member) {
	if !m.up() {
		k.outcome = leftOut
		return
	}
	life := m.Life
	stop := func() {
		if m.Life != life {
			k.outcome = interrupted
			return
		}
		m.crash(false, k.swarm.Election/2)
		k.awaitReturn(m)
	}
	dispensable := func() bool { return m.Status.Leader == "" || !decide.NeededBySkip(&m.Status.Configuration, m.ID) }
	k.within(20*k.swarm.Election, dispensable, func() {
		if m.Life != life || m.Status.Role != core.Leader {
			stop()
			return
		}
		r := k.askTransfer(m, "")
		k.within(k.swarm.Election, func() bool { return r.Answered }, stop)
	})
}

// awaitReturn waits until a member that has stopped is up to date, and has its vote.
func (k *task) awaitReturn(m *member) {
	k.when("the member is back", func() bool {
		conf := k.history.Members()
		counts := !conf.IsVoter(m.ID) || conf.Counts(m.ID, m.Durable.Hard.Incarnation)
		return m.gone || (m.up() && (!k.isMember(m) || (counts && m.Status.Applied == k.history.Commit())))
	}, func() {})
}

// replaceDisk starts m on an empty disk, with its usual options. The founder's state machine has the given data.
func (k *task) replaceDisk(m *member, data uint64) {
	if !m.up() || !k.history.Members().Founded() || !k.survivesLossOf(m) {
		k.outcome = leftOut
		return
	}
	m.switchOff()
	k.history.LostDisk(m.Member)
	if m.Index != 0 {
		m.disk.Replace(raft.Configuration{})
		m.restartAfter(k.swarm.Heartbeat)
		k.awaitReturn(m)
		return
	}
	m.disk.ReplaceWithData(k.first, data)
	// A founder that hears from no leader would create a second group.
	k.withLeader(func(*member) {
		if k.isMember(m) {
			m.boot()
			k.awaitReturn(m)
		}
	})
}
