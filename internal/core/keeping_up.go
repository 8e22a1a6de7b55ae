package core

import "github.com/jraft-go/jraft/raft"

// This file gives a member what it needs to tell whether it keeps up with its group; see member.Staleness. The protocol does
// not depend on it, and no read does.

// GroupCommit returns an index that covers every write that the group had acknowledged at some time. The member's own log does
// not cap that index.
//
// The result is the bound of MaxStale reads, except while the heartbeats between Hosts stand in for those of the group, which
// may then pause. In that case isLive is true, and the index stays current until the member's next input.
func (c *Core) GroupCommit() (f Fresh, isLive bool) {
	if l := c.leading; l != nil {
		// A leader pauses its heartbeats only while the Hosts of a quorum are alive. It spares each follower that has agreed to
		// sleep, so a quorum may get none although a follower that lags keeps the leader awake.
		isPausing := l.deferral.active || (l.sleep.offered != 0 && c.liveQuorum())
		isLive = c.log.OwnTermCommitted() && (isPausing || c.alone())
	} else if c.detector.hostLive {
		// A new leader doesn't know the commit index until it has committed an entry of its term.
		term, _ := c.log.TermAt(c.log.Commit())
		isLive = term == c.term()
	}
	if !isLive {
		return c.fresh, false
	}
	return Fresh{c.now, max(c.announcedCommit(), c.fresh.Index)}, true
}

// announcedCommit returns the highest commit index that this member knows of.
func (c *Core) announcedCommit() raft.Index {
	return max(c.log.Commit(), c.leaderCommit, c.uncappedCommit)
}
