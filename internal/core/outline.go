package core

import "github.com/jraft-go/jraft/raft"

// Summary is the part of a [Status] that somebody must be told of, without allocating. While it is
// calm and stays the same, only indexes, times and counts change in the status: nothing is worth an
// event or a line in the log.
type Summary struct {
	// Stable: there is a leader, and nothing is wrong or under way that the other fields don't show.
	// Without it they are zero.
	Stable bool

	Situation
	LeaderAddr      string
	Configuration   raft.Index
	Committed       bool // that configuration is
	Snapshot        raft.Index
	Refused         int
	AcceptedUnknown raft.PeerID
	RolledBack      bool
	// A bit for each of Status.Peers: it was not heard for an election timeout; it is absent.
	Silent, Absent uint64
}

// Summary returns the outline of the present status.
func (c *Core) Summary() Summary {
	if !c.stable() {
		return Summary{}
	}
	conf := c.configuration()
	o := Summary{
		Stable: true, Situation: c.situation(),
		Configuration: conf.Index, Committed: conf.Index <= c.box.Commit(),
		Snapshot: c.snapshot.Last.Index, Refused: len(c.refused), AcceptedUnknown: c.acceptedUnknown,
		RolledBack: c.rolledBack,
	}
	o.LeaderAddr, _ = c.Address(c.leader)
	for i, p := range c.peers() {
		if c.now-p.LastReply > c.o.ElectionTimeout {
			o.Silent |= 1 << i
		}
		if p.support.absent {
			o.Absent |= 1 << i
		}
	}
	return o
}

func (c *Core) stable() bool {
	conf := c.configuration()
	if c.leader == "" || conf.Joint() || c.installing.Meta.Last.Index != 0 || c.lacksState() ||
		c.room.full() || c.removed() || c.givenUp() || c.superseded() ||
		len(c.mismatchedPeers())+len(c.addresses.RelocatedIn(conf)) > 0 {
		return false
	}
	for i := range conf.Voters {
		if c.voteStatus(conf.Voters[i].ID).suspended() {
			return false
		}
	}
	l := c.leading
	if l == nil {
		return true
	}
	for _, p := range l.peers {
		if c.hindrance(p) != "" {
			return false
		}
	}
	const bits = 64 // of Outline.Silent
	return len(l.peers) <= bits && l.change == nil && l.transfer.until == 0 && !c.blocked()
}

// SeesWrongClock reports whether [Core.Observations] has a skew, or a time that is ahead.
func (c *Core) SeesWrongClock() bool {
	if c.leading == nil {
		return false
	}
	agreed := c.agreedTime()
	for _, p := range c.leading.peers {
		if agreed.Skew(p.ID) != 0 {
			return true
		}
	}
	return agreed.OwnSkew() != 0 || agreed.LogAhead() != 0 && !c.o.Foreign
}
