package sim

import (
	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/raft"
)

// loseDisk replaces a random member's data directory with an empty one, or with an older copy. The member sometimes
// restarts with its original bootstrap peer list, as if nobody had updated its options. loseDisk never destroys the
// data of a majority, because no protocol survives that.
func (c *Cluster) loseDisk(e *episode) {
	m := c.pickMember(e)
	if m.host != nil {
		m.host.loseData(m, e, c.restartAfter(e))
		return
	}
	if e.sides[1] < 0.5 {
		c.putBackLater(m, e)
		return
	}
	if m.gone || !c.survivesLossOf(m) {
		return
	}
	if e.sides[4] < c.swarm.Witnesses.Mistaken {
		c.report.Witnesses.Misfits++
		m.changeKind(e)
		return
	}
	first := c.first
	switch lives := c.history.Commit() > 1; {
	case m.Index >= c.swarm.Members || (lives && (e.sides[0] < 0.3 || c.swarm.Members == 1)):
		// Restart without a bootstrap peer list. That is required if the member was the only initial voter, because it
		// would otherwise bootstrap a second group.
		first = raft.Configuration{}
	case lives && e.sides[0] < 0.6:
		first = c.firstConfiguration() // the initial voters at their current addresses
	}
	// Drop the peer list if it is wrong about whether m is a witness, because m would refuse to start with it.
	if first.IsWitness(m.ID) != m.Witness {
		first = raft.Configuration{}
	}
	m.loseDisk(first, e)
}

func (m *member) loseDisk(first raft.Configuration, e *episode) { m.emptyAs(m.Witness, first, e) }

// emptyAs restarts the member with an empty directory, as a witness or as a full member.
func (m *member) emptyAs(witness bool, first raft.Configuration, e *episode) {
	m.note("loses its disk")
	m.c.report.Witnesses.Emptied += int(record.Bit(m.Witness))
	m.c.report.Membership.DisksLost++
	m.crash(true, m.c.restartAfter(e))
	m.c.history.LostDisk(m.Member)
	m.Witness = witness
	m.OtherPeers = m.OtherPeers || (len(first.Voters) > 0 && first.Origin != m.c.first.Origin)
	m.disk.Replace(first)
}

// survivesLossOf reports whether the group keeps a quorum if m loses its data, even if the others restart.
func (c *Cluster) survivesLossOf(m *member) bool {
	h := c.history
	blank, unaware := 1, false // blank counts the initial voters without data, including m
	for _, v := range c.first.Voters {
		if x := c.member(v.ID); x != m && !x.Configuration().Founded() {
			blank, unaware = blank+1, unaware || !x.LostBefore()
		}
	}
	if n := len(c.first.Voters); c.isNew() || h.Excuse(checkers.EarlyLoss, unaware) ||
		h.Excuse(checkers.SecondFounding, n > 1 && 2*blank > n) {
		return false
	}
	for _, x := range c.members {
		// A pending membership change may take effect soon, so its new voters must also keep a majority if m loses its
		// disk.
		for _, voters := range x.Asked() {
			if h.Excuse(checkers.UnfinishedChange, !c.majorityKeepsDirectories(x, voters, m)) {
				return false
			}
		}
	}
	return c.areQuorum(func(x *member) bool { return x != m && x.undamaged() })
}

// isNew reports whether the group has not yet committed an entry from any leader. Such a group can't detect a wiped
// disk, because it is the first leader that records the IDs of the voters' disks.
func (c *Cluster) isNew() bool {
	return c.history.Excuse(checkers.EarlyLoss, c.history.Commit() < 2)
}

func (m *member) undamaged() bool {
	return !m.c.history.Excuse(checkers.DamagedState, m.snapshots.Damaged())
}

// majorityKeepsDirectories reports whether a majority of the voters would still have their data if the given member
// lost its disk. A disk that was replaced without the leader noticing counts as lost.
func (c *Cluster) majorityKeepsDirectories(leader *member, voters []raft.Peer,
	without *member) bool {
	return checkers.Majority(voters, func(id raft.PeerID) bool {
		m, known := c.member(id), checkers.Listed(leader.Configuration(), id)
		for _, p := range leader.Status.Peers {
			if p.ID == id && p.Incarnation != 0 {
				known = p.Incarnation
			}
		}
		return m != nil && m != without && (known == 0 || known == m.Durable.Hard.Incarnation)
	})
}

// allVotersListed reports whether all voters that lost their disks can vote again, which requires a committed
// configuration with their new disk IDs.
func (c *Cluster) allVotersListed() bool {
	l := c.leader()
	if l == nil || l.Status.Configuration.Index > l.Status.Committed {
		return false
	}
	for _, v := range l.Status.Configuration.Voters {
		m := c.member(v.ID)
		if !m.gone && checkers.Listed(&l.Status.Configuration, v.ID) != m.Durable.Hard.Incarnation {
			return false
		}
	}
	return true
}

// countLosses updates the run's statistics if m, as leader, has just noticed that a voter has lost its data.
func (m *member) countLosses(before *core.Status) {
	if m.Status.Role == core.Leader && len(m.Status.NoVote) > len(before.NoVote) {
		m.c.report.Membership.LossesNoticed++
	}
}
