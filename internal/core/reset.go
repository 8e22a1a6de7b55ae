package core

import (
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// ResetSkip is the range from which a reset draws the number of terms to skip. If the lost members
// still live, they may have gone on to the next terms. An entry with the term and index of one of
// theirs would pass for it (§5.3, Log Matching): the logs would differ, and nobody would notice.
const ResetSkip = 1 << 20

// ResetPeers makes voters the members without asking any other member. It is for a group that has
// lost its quorum for good. Committed entries that are not in this member's log are lost, so it
// should be called on the survivor with the longest log. The other voters must have data, too: a
// member that was never added has no vote.
//
// The reset goes through the log, with an entry and a term such as a leader of a later term would
// have written, so the other survivors follow. The new configuration is durable when one of its
// members leads. It corresponds to com.alipay.sofa.jraft.core.NodeImpl.resetPeers.
//
// ResetPeers fails with [raft.ErrQuorumAvailable] while a leader is heard, and with
// [raft.ErrBadConfiguration] unless this member is one of the voters and may lead, because it is
// the one that will.
func (c *Core) ResetPeers(now time.Duration, voters []raft.Peer) error {
	c.advance(now)
	if c.heardLately() {
		return fmt.Errorf("%w: the leader is %s", raft.ErrQuorumAvailable, c.leader)
	}
	voters = message.AsVoters(c.configuration(), voters)
	next := raft.Configuration{Voters: voters, Origin: c.configuration().Origin, Life: c.life()}
	message.CopyMetadata(&next, c.configuration())
	next.Verification = raft.Verification{} // the operator has chosen whose state counts
	if err := next.Validate(); err != nil {
		return fmt.Errorf("%w: %w", raft.ErrBadConfiguration, err)
	}
	if p, voter := peerOf(next.Voters, c.o.ID); !voter || p.Priority == raft.NeverLeader {
		return fmt.Errorf("%w: %s, on which the peers are reset, must be one of them and may not have "+
			"priority NeverLeader", raft.ErrBadConfiguration, c.o.ID)
	}
	if c.lacksState() {
		return fmt.Errorf("%w: the newest snapshot of %s is damaged, and its log begins with entry %d; "+
			"reset the peers on another survivor", raft.ErrBadConfiguration, c.o.ID, c.tail.First())
	}
	c.abortInstall() // the old members' state would replace what follows
	skip := raft.Term(1 + c.rand.Uint64N(ResetSkip))
	c.beginTerm(raft.HardState{Term: c.term() + skip, Vote: c.o.ID})
	c.setRole(Follower, "", nil)
	if c.givenUp() {
		c.renewIncarnation()
	}
	if c.revision() >= envelope.Revision2 {
		message.NoteRecovery(&next, raft.LogID{Term: c.term(), Index: c.tail.Last().Index + 1})
	}
	data := raft.EncodeConfiguration(next)
	e, _ := raft.MakeEntry(nil, c.term(), c.tail.Last().Index+1, raft.EntryConfiguration, data)
	err := c.tail.Append(e)
	invariant.Check(err == nil, "a valid configuration is well formed", uint64(e.Index))
	c.electAfter(0)
	c.founding = c.newFounding() // the new configuration lists no directories
	c.fresh = Fresh{}            // it may be about entries that are lost
	return nil
}
