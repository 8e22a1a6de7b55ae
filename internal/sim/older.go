package sim

import (
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/internal/vfs"
	"github.com/jraft-go/jraft/raft"
)

// olderCopy is a saved copy of a member's data directory, with which the simulator can later roll the member back. It
// includes the checkers' view of the log at that time.
type olderCopy struct {
	files   *vfs.Mem
	content checkers.Shadow
}

func (m *member) copyDisk() *olderCopy { return &olderCopy{m.disk.FS.Clone(), m.Durable.Copy()} }

// putBack restarts a member with an older copy of its directory.
func (c *Cluster) putBack(m *member, older *olderCopy) {
	m.note("older copy", uint64(older.content.Last()))
	c.report.Membership.PutBack++
	c.report.Witnesses.Emptied += int(record.Bit(m.Witness))
	m.crash(true, c.swarm.Election/10)
	older.files.Crash(vfs.KeepNone)
	m.disk.PutBack(older.files)
	c.history.PutBack(m.Member, older.content)
}

// forgetful describes a member that has lost acknowledged entries, because its disk was rolled back.
//
// Only the leader that got the acknowledgements can detect this; see docs/internals/decisions/0010-incarnations.md.
// Until the member is told, it may talk only to that leader, in the same term.
type forgetful struct {
	m, leader *member
	term      raft.Term
	// newest is a copy of the member's data directory from just before the simulator rolled it back. It allows undoing
	// the rollback.
	newest *olderCopy
	// older is the copy that was put back. It may be from a disk that the member had lost meanwhile.
	older *olderCopy
}

// isTold reports whether the member has given the copy a new incarnation, so that its votes no longer count.
func (f *forgetful) isTold() bool {
	return !checkers.Same(f.m.Durable.Hard.Incarnation, f.older.content.Hard.Incarnation)
}

// putBackLater copies a member's data directory, and later rolls the member back to the copy, provided that the leader
// can detect the rollback. It skips members with corrupt snapshots, because the simulator does not track corruption in
// copies.
func (c *Cluster) putBackLater(m *member, e *episode) {
	if !m.up() || m.Hostile || m.translator != nil || m.snapshots.EverDamaged() ||
		c.swarm.Databases>>m.Index&1 == 1 {
		return
	}
	older, witness := m.copyDisk(), m.Witness
	c.after(time.Duration(e.sides[2]*5*float64(c.swarm.Election)), func() {
		l := c.anyLeader(e.sides[3])
		if !c.firing || l == nil || l == m || m.gone || !m.up() || c.forgetful != nil ||
			m.Witness != witness ||
			m.snapshots.EverDamaged() || !c.survivesLossOf(m) || !l.remembersMoreOf(m, &older.content) {
			return
		}
		if c.history.Excuse(checkers.UnnoticedRollback, older.content.ElectsAlone(m.ID)) {
			return // the member would lead before any message could tell it
		}
		newest := m.copyDisk()
		c.putBack(m, older)
		c.forgetful = &forgetful{m, l, l.Status.Term, newest, older}
	})
}

// remembersMoreOf reports whether leader m would detect and survive a follower's rollback to an older log. The
// follower's match index must be past the end of that log, and the other members must form a quorum.
func (m *member) remembersMoreOf(of *member, older *checkers.Shadow) bool {
	conf := &m.Status.Configuration
	return checkers.Listed(conf, of.ID) == older.Hard.Incarnation &&
		m.c.isQuorum(conf, func(x *member) bool { return x != of && x.undamaged() }) &&
		slices.ContainsFunc(m.Status.Peers, func(p core.PeerStatus) bool {
			return p.ID == of.ID && p.Incarnation == older.Hard.Incarnation && p.Match > older.Last()
		})
}

// reaches reports whether msg may be delivered. A member whose disk was rolled back may exchange messages only with the
// leader that can detect the rollback. All other members are unrestricted.
func (c *Cluster) reaches(to *member, msg *raft.Message) bool {
	f := c.forgetful
	if f == nil || (to != f.m && msg.From != f.m.ID) {
		return true
	}
	if l := f.leader; !l.up() || l.Status.Role != core.Leader || l.Status.Term != f.term {
		c.endForgetting()
		return false
	}
	if f.isTold() {
		c.forgetful = nil
		return true
	}
	notices := (to == f.leader || msg.From == f.leader.ID) && msg.Term == f.term
	return !c.history.Excuse(checkers.UnnoticedRollback, !notices)
}

// endForgetting undoes the simulated rollback of a member's disk, unless the member has already learned that it lost
// entries.
func (c *Cluster) endForgetting() {
	f := c.forgetful
	c.forgetful = nil
	if f != nil && c.history.Excuse(checkers.UnnoticedRollback, !f.isTold()) {
		c.putBack(f.m, f.newest)
	}
}
