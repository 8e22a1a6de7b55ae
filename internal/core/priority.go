package core

import (
	"time"

	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/replicator"
)

// Priorities order who leads (after com.alipay.sofa.jraft's priority election). In the steady state
// the voter with the highest priority leads. The others campaign later, by one election timeout for
// each priority above their own, so that the group has a leader whichever members are down. And a
// leader hands over to a voter of higher priority once that is ready. Whatever the priorities, it
// also hands over if it can't serve and another voter can.

// yieldEntries is how many entries the target may lack: commands wait while it receives them.
const yieldEntries = 4096

// yielding is what a member remembers of handing over to a higher priority.
type yielding struct {
	to       raft.PeerID   // the last target; empty: it is settled how that went
	ledAt    time.Duration // when it began to lead; 0: not yet
	pauses   backoff
	notUntil time.Duration // when the next attempt may begin
}

// noteRefusedCandidate is called when this member refuses its vote because its own log is longer.
// If it may not lead (NeverLeader, or it lacks state) and the candidate may, the group could stay
// without a leader forever although a majority is there. So after a while it campaigns itself,
// brings another voter up to date, and hands over.
func (c *Core) noteRefusedCandidate(candidate raft.PeerID) {
	conf := c.configuration()
	self, member := conf.Peer(c.o.ID)
	if !member { // it is being removed, and its vote may still be needed
		self, _ = c.previousConfiguration().Peer(c.o.ID)
	}
	p, voter := peerOf(conf.Voters, candidate)
	if c.role != Follower || c.leader != "" && c.candidacy.reason != leaderBlocked || !voter ||
		c.priority(self) != raft.NeverLeader && !c.lacksState() && !c.blocksFounding() ||
		c.priority(p) == raft.NeverLeader {
		return
	}
	if c.leaderless.refusedAt == 0 {
		c.leaderless.refusedAt = c.now
	}
}

// mustStandIn reports whether this member may campaign although it may not lead, because it has
// kept another from being elected for too long.
func (c *Core) mustStandIn() bool {
	since := c.leaderless.refusedAt
	return since != 0 && c.now-since >= c.times.standIn
}

// askForStandIn is for a voter that may lead, but whose vote does not count because its
// directory was replaced. Only a leader can give it its vote back, and if all others have priority
// NeverLeader, nobody campaigns. So it asks for pre-votes as a candidate with an empty log. It is
// refused, and that makes one of the others campaign: see noteRefusedCandidate. A voter that is
// noted as diverged asks, too: the others may have a later result that clears it.
func (c *Core) askForStandIn() {
	conf := c.configuration()
	p, _ := conf.Peer(c.o.ID)
	diverged := c.priority(p) != p.Priority
	if !conf.IsVoter(c.o.ID) || conf.Counts(c.o.ID, c.incarnation()) && !diverged ||
		p.Priority == raft.NeverLeader {
		return
	}
	addr, _ := c.Address(c.o.ID)
	c.eachVoter(func(id raft.PeerID) {
		c.sendTerm(id, c.term()+1, &message.RequestVote{Pre: true, Addr: addr})
	})
}

// yield hands leadership to a voter that can take it at once and is the better leader.
func (c *Core) yield() {
	l := c.leading
	if l.transfer.until != 0 || l.change != nil || c.configuration().Joint() ||
		c.now < c.yielding.notUntil || c.now-l.since < c.o.ElectionTimeout {
		return
	}
	if p := c.peer(c.successor()); p != nil && c.leadsBetter(p) {
		c.yielding.to, c.yielding.ledAt = p.ID, 0
		c.startTransfer(p.ID)
	}
}

// leadsBetter reports whether a voter should lead rather than this member. A state machine that is
// behind counts against a leader only while it replays earlier terms: if it falls behind under
// load, the next leader's would, too.
func (c *Core) leadsBetter(p *replicator.Progress) bool {
	self, _ := c.configuration().Peer(c.o.ID)
	other, _ := c.configuration().Peer(p.ID)
	switch inherited := c.leading.inherited; {
	case p.DiskFull || p.Match+yieldEntries < c.tail.Last().Index:
		return false
	case c.mustMakeWay():
		return c.takesNoCommands() || c.priority(other) > c.priority(self)
	case c.peerReplays(p):
		return false
	case c.replays(c.applied) && c.applied < inherited && p.Applied > inherited:
		return true
	}
	return c.priority(other) > c.priority(self)
}

// noteSuccessor learns from each new leader whether handing over has worked: the target must have
// begun to lead, and led for a while.
func (c *Core) noteSuccessor(leader raft.PeerID) {
	switch y := &c.yielding; {
	case y.to == "" || leader == "":
	case leader == y.to:
		y.ledAt = c.now
	case y.ledAt != 0 && c.now-y.ledAt >= c.times.yieldPause:
		c.yielding = yielding{}
	default:
		c.postponeYield()
	}
}

// triesAnother notes that a voter did not take over. It reports whether this leader, which can't
// serve, has not asked all others yet: then it asks the next one at once.
func (c *Core) triesAnother(p *replicator.Progress) bool {
	if !c.takesNoCommands() {
		return false
	}
	p.Declined++
	next := c.successor()
	return next != "" && c.peer(next).Declined == 0
}

// postponeYield is called when handing over has failed.
func (c *Core) postponeYield() {
	y := &c.yielding
	y.notUntil = c.now + y.pauses.scale(c.times.yieldPause)
	y.to = ""
	y.pauses.fail()
}
