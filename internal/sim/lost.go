package sim

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/checkers"
	"github.com/jraft-go/jraft/internal/sim/record"
	"github.com/jraft-go/jraft/raft"
)

// loseDisk replaces a member's data directory with an empty one, or with an older copy. The member may be restarted
// with the group's initial voters, like a process with its old options. A majority never loses its data, because no
// protocol survives that.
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
	case m.Index >= c.swarm.Members || lives && (e.sides[0] < 0.3 || c.swarm.Members == 1):
		// A member that bootstrapped the group alone must not get the same options again, or it would bootstrap
		// another group.
		first = raft.Configuration{}
	case lives && e.sides[0] < 0.6:
		first = c.firstConfiguration() // the initial voters at their current addresses
	}
	if first.IsWitness(m.ID) != m.Witness { // the member would refuse such options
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
	m.OtherPeers = m.OtherPeers || len(first.Voters) > 0 && first.Origin != m.c.first.Origin
	m.disk.Replace(first)
}

// emptyRemoved does what docs/ASSUMPTIONS.md requires after a downgrade to a release without life IDs. It erases or
// stops the removed members that still have a life ID.
func (c *Cluster) emptyRemoved() {
	l := c.leader()
	if l == nil || c.history.Members().Life != 0 {
		return
	}
	for _, m := range c.members {
		_, member := c.history.Members().Peer(m.ID)
		joins := slices.ContainsFunc(l.Status.Peers, func(p core.PeerStatus) bool {
			return p.ID == m.ID && p.Match >= c.history.Members().Index
		})
		stayed := !member && !joins && m != l && !m.gone && m.OnDisk().Life != 0
		switch {
		case !c.history.Excuse(checkers.SecondLife, stayed):
		case c.survivesLossOf(m):
			m.loseDisk(raft.Configuration{}, &episode{})
		case c.worksWithout(m):
			m.stopForGood()
		}
	}
}

// survivesLossOf reports whether the other members form a quorum without m's data, also after they restart.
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
		for _, voters := range x.Asked() { // these voters may take effect soon
			if h.Excuse(checkers.UnfinishedChange, !c.majorityKeepsDirectories(x, voters, m)) {
				return false
			}
		}
	}
	return c.areQuorum(func(x *member) bool { return x != m && x.undamaged() })
}

// isNew reports whether the first leader has yet to commit the incarnations that count.
func (c *Cluster) isNew() bool {
	return c.history.Excuse(checkers.EarlyLoss, c.history.Commit() < 2)
}

func (m *member) undamaged() bool {
	return !m.c.history.Excuse(checkers.DamagedState, m.snapshots.Damaged())
}

// majorityKeepsDirectories reports whether a majority of the voters still has the incarnation that the leader last
// saw. It does not count the member in the parameter without, which is about to lose its data.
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

// allVotersListed reports whether every voter's vote counts, so that all voters that lost their data have caught up
// and have their new incarnation recorded.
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

// countLosses counts voters whose loss was noticed.
func (m *member) countLosses(before *core.Status) {
	if m.Status.Role == core.Leader && len(m.Status.NoVote) > len(before.NoVote) {
		m.c.report.Membership.LossesNoticed++
	}
}
