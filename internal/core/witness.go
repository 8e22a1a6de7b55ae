package core

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/jraft-go/jraft/ballotbox"
	"github.com/jraft-go/jraft/internal/envelope"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// A witness is a voter that stores the log but has no state machine. Its snapshots contain only an entry ID and a
// configuration, and it creates such a snapshot whenever it is told to install one. The other voters are called full
// voters.
//
// Without a witness, two machines could not survive the loss of either, and a third would have to store the whole
// state.
//
// Votes and commits are the paper's. But where the paper lets any voter bring another up to date,
// a witness can only send entries. So this has to hold:
//
//	Every majority has a full voter whose log reaches the beginning of the witness's.
//
// Then a majority whose longest log is the witness's elects it as an interim leader (interim_leader.go), and it sends
// the missing entries and transfers leadership. Four decisions keep that true:
//
//   - The witness compacts only what is droppable: stored by a full voter of every majority. It learns that from the
//     leader, or from the voters themselves (witness_relay.go).
//   - When it keeps more than its limit, the leader takes no commands.
//   - There is one witness among the voters. So an entry that was committed without it is
//     droppable, and it may skip what a snapshot covers.
//   - The voters change only when the whole log is droppable among the new ones.
//
// Docs: docs/internals/decisions/0026-witnesses.md.

// defaultWitnessBytes limits a witness's log unless the user has set Options.CatchUpBytes. That option normally
// scales with the size of the state, which a witness does not know.
const defaultWitnessBytes = 4 << 30

var (
	errWitnessFull = fmt.Errorf("%w: the witness keeps as many entries as it may for a full voter "+
		"that is down or behind; start or replace that voter, or let it reach the leader", raft.ErrDiskFull)
	errCannotSupply = errors.New("this leader has no state, and a voter needs entries or a snapshot that only another member can send")
)

// stateless reports whether this member has no state to serve calls from, or to pass on.
func (c *Core) stateless() bool { return c.o.Witness || c.lacksState() }

// The witness's side.

// checkKind returns an error if this member is started as a witness on a full member's data, because the state would
// be lost. It also returns an error if it is started as a full member on a witness's data.
func (c *Core) checkKind() error {
	conf := c.configuration()
	own := conf.Founded() && conf.Counts(c.o.ID, c.incarnation())
	switch listed := conf.IsWitness(c.o.ID); {
	case c.o.Witness && (own && !listed || c.snapshot.Last.Index > 0 && !c.snapshot.Mark):
		return fmt.Errorf("%w: %s was started as a witness, but has the data of a full member, which is "+
			"intact; start it as before, or give the witness another id and an empty directory",
			raft.ErrBadConfiguration, c.o.ID)
	case !c.o.Witness && own && listed:
		return fmt.Errorf("%w: %s is the witness of its group, but was started as a full member; start "+
			"it as a witness, or give the full member another id and an empty directory",
			raft.ErrBadConfiguration, c.o.ID)
	}
	return nil
}

// mistakenForFull reports whether this member is a witness whose leader may not know that. The witness then accepts no
// entries, and so never catches up. That keeps any leader from making it a full voter, even a leader whose release
// does not support witnesses.
func (c *Core) mistakenForFull() bool {
	return c.o.Witness && !c.toldWitness && !c.configuration().IsWitness(c.o.ID)
}

// learnDroppable lets a witness compact the entries before keepFrom, which comes from the leader's heartbeat.
func (c *Core) learnDroppable(keepFrom raft.Index) {
	if !c.o.Witness || keepFrom == 0 {
		return
	}
	c.toldWitness = true
	c.raiseDroppable(max(keepFrom-1, c.knownDroppable()))
	c.watchStall(keepFrom)
}

// raiseDroppable lets a witness compact the committed entries up to i.
func (c *Core) raiseDroppable(i raft.Index) {
	if i = min(i, c.box.Commit()); i > c.droppable {
		c.droppable = i
		c.compact()
	}
}

// compactable returns the highest index that this member may compact without stranding another member. Only a witness
// has such a limit.
func (c *Core) compactable() raft.Index {
	if c.o.Witness {
		return c.droppable
	}
	return math.MaxUint64
}

// witnessLog returns the size and limit of the log that a witness keeps for full voters. It is zero on other members.
func (c *Core) witnessLog() (log message.WitnessLog) {
	switch {
	case !c.o.Witness:
		return log
	case c.o.CatchUpScales:
		log.Limit = defaultWitnessBytes
	case c.o.CatchUpBytes > 0:
		log.Limit = c.o.CatchUpBytes
	default:
		log.Limit = math.MaxInt64
	}
	log.Bytes = c.tail.BytesAfter(c.knownDroppable())
	return log
}

// advanceWitness makes a leading witness transfer leadership as soon as a full voter can take over.
//
// It also handles any leader without state whose log no longer has the entries that a voter needs. If no voter can
// take over, that leader steps down so that a member of the other kind can supply the voter. A witness can because it
// keeps a longer log. A full voter can because it has a snapshot, even if it normally may not lead.
func (c *Core) advanceWitness() {
	l, last := c.leading, c.tail.Last().Index
	if l == nil || !c.stateless() || l.transfer.until != 0 {
		return
	}
	current := func(p *follower) bool {
		return (p.witness.Limit > 0) != c.o.Witness && p.Match == last && c.voteStatus(p.ID) == counts
	}
	stranded := func(p *follower) bool {
		return p.Next < c.firstToSend() && c.ranking().letsLead(p.ID) &&
			c.now-p.LastReply < c.times.responsive
	}
	switch p := c.peer(c.successor()); {
	case (p == nil || p.Declined > 0) && slices.ContainsFunc(l.peers, current) &&
		slices.ContainsFunc(l.peers, stranded):
		c.becomeFollower(c.term(), "", errCannotSupply)
		c.leaderless.steppedAside = true
	case p != nil && c.o.Witness && p.Match+maxTransferLag >= last && !c.configuration().Joint():
		c.startTransfer(p.ID)
	}
}

// The leader's side.

// inEveryMajority returns the highest index that, in every possible majority of the voters, at least one full voter
// has reached.
func inEveryMajority(voters []raft.Peer, reached func(raft.PeerID) raft.Index) raft.Index {
	conf := raft.Configuration{Voters: voters}
	return ^ballotbox.Reached(&conf, func(id raft.PeerID) raft.Index {
		if conf.IsWitness(id) {
			return ^raft.Index(0)
		}
		return ^reached(id)
	})
}

// stored returns the index up to which a full voter is known to have stored the log.
func (c *Core) stored(id raft.PeerID) raft.Index {
	switch p := c.peer(id); {
	case c.voteStatus(id).suspended():
		return 0
	case id == c.o.ID:
		return c.tail.Durable()
	case p != nil && p.witness.Limit == 0:
		return p.Match
	}
	return 0
}

// keepFrom returns the first entry that a witness must keep, or 0 if the peer is not configured as a witness.
func (c *Core) keepFrom(id raft.PeerID) raft.Index {
	if p, _ := c.intended(id); p.Priority != raft.Witness {
		return 0
	}
	return c.storedInEveryMajority(c.stored) + 1
}

// addWitnessFields completes a heartbeat in a group with a witness. The witness is sent the first entry that it must
// keep, and the full voters are sent the room that the witness has left.
func (c *Core) addWitnessFields(p *follower, heartbeat *message.Heartbeat) {
	heartbeat.KeepFrom = c.keepFrom(p.ID)
	switch {
	case c.revision() < envelope.Revision4 || !c.hasVotingWitness() || !c.configuration().IsVoter(p.ID):
	case heartbeat.KeepFrom != 0:
		// A witness that was down has missed the announcements of earlier terms. This leader can't compute those indexes
		// again if a full voter has failed since.
		c.droppable = max(c.droppable, heartbeat.KeepFrom-1)
		heartbeat.KeepFrom = c.droppable + 1
	case c.understands(p.ID, envelope.Revision4):
		heartbeat.WitnessRoom = c.witnessRoom()
	}
}

func (c *Core) hasVotingWitness() bool {
	return slices.ContainsFunc(c.configuration().Voters, isWitness)
}

// witnessRoom returns the leader's view of the witness's log. A restore is checked against it on any full voter.
func (c *Core) witnessRoom() message.WitnessRoom {
	if c.leading == nil {
		return c.toldRoom
	}
	voters := c.configuration().Voters
	at := slices.IndexFunc(voters, isWitness)
	if at < 0 {
		return message.WitnessRoom{}
	}
	log := c.witnessLog()
	if p := c.peer(voters[at].ID); p != nil {
		log = p.witness
	}
	keepsUp := func(id raft.PeerID) raft.Index {
		if p := c.peer(id); p != nil && (!c.caughtUp(p) || c.now-p.LastReply >= c.o.ElectionTimeout) {
			return 0
		}
		return c.stored(id)
	}
	return message.WitnessRoom{WitnessLog: log, Filling: log.Limit > 0 && inEveryMajority(voters, keepsUp) == 0}
}

// storedInEveryMajority returns the last committed entry that a witness may discard. The function stored returns how
// far a full voter has stored the log.
func (c *Core) storedInEveryMajority(stored func(raft.PeerID) raft.Index) raft.Index {
	conf := c.configuration()
	i := min(c.box.Commit(), inEveryMajority(conf.Voters, stored))
	if conf.Joint() {
		i = min(i, inEveryMajority(conf.Outgoing, stored))
	}
	return i
}

// intended looks up a peer in the configuration, or else in the target of the change in progress.
func (c *Core) intended(id raft.PeerID) (raft.Peer, bool) {
	p, member := c.configuration().Peer(id)
	if ch := c.leading.change; !member && ch != nil {
		return ch.target.Peer(id)
	}
	return p, member
}

// noteWitnessLog records the log size that a witness reports. A witness that receives no entries can't learn the
// commit index, so its report may include entries that it could discard. If it may discard all committed entries, the
// size is recorded as 0, so that those entries don't block new commands.
func (c *Core) noteWitnessLog(p *follower, log message.WitnessLog) {
	if p.witness = log; log.Bytes > 0 && c.keepFrom(p.ID) > c.box.Commit() {
		p.witness.Bytes = 0
	}
}

// witnessFull reports whether a witness has reported reaching its log limit. The witness still accepts entries in
// flight, and configurations, so the voter that it waits for can be replaced.
func (c *Core) witnessFull() bool {
	return slices.ContainsFunc(c.leading.peers, func(p *follower) bool {
		return p.witness.Full() && c.configuration().IsVoter(p.ID) &&
			c.now-p.LastReply < c.o.ElectionTimeout
	})
}

// abortsRestore reports whether a command aborts the restore of a backup. Such a command is accepted even at the
// witness's limit, because the lagging voter may need a snapshot, and none is taken during a restore.
func abortsRestore(kind raft.EntryKind, data []byte) bool {
	if kind != raft.EntryRestore {
		return false
	}
	chunk, err := message.DecodeRestoreChunk(data)
	return err == nil && chunk.Abandon && chunk.Number == 0 // other chunks with Abandon are padding, or belong to a trial restore
}

// Changes of the membership.

func isWitness(p raft.Peer) bool { return p.Priority == raft.Witness }

func hasWitness(conf *raft.Configuration) bool {
	return slices.ContainsFunc(conf.Voters, isWitness) || slices.ContainsFunc(conf.Learners, isWitness)
}

// checkWitnesses returns an error if a change adds the group's first witness, and the group can't support witnesses.
func (c *Core) checkWitnesses(from, to *raft.Configuration) error {
	switch {
	case !hasWitness(to) || hasWitness(from):
		return nil
	case c.o.Links != nil || c.o.Foreign || c.portable():
		return fmt.Errorf("%w: a group in a Host or a cluster can't have a witness, nor can one that "+
			"shares its members or its data with another library; add a full voter",
			raft.ErrBadConfiguration)
	}
	for _, p := range from.Members() {
		if !c.understands(p.ID, envelope.Revision3) {
			return fmt.Errorf("%w: earlier releases know no witnesses, and %s runs one or does not answer: "+
				"upgrade, start or remove that member first", raft.ErrBadConfiguration, p.ID)
		}
	}
	return nil
}

// runsAsIntended reports whether a peer runs as a witness exactly if it is configured as one.
func (c *Core) runsAsIntended(p *follower) bool {
	meant, member := c.intended(p.ID)
	return !member || isWitness(meant) == (p.witness.Limit > 0)
}

// mayBeSentState reports whether a peer may be told to install a snapshot. A peer that is configured as a witness must
// first have said that it runs as one, because otherwise it would download the whole state in vain.
func (c *Core) mayBeSentState(p *follower) bool {
	meant, _ := c.intended(p.ID)
	return !isWitness(meant) || p.witness.Limit > 0
}

// memberMismatch returns why a peer's kind or release does not suit the configuration. It returns "" if they do, or
// if the peer has not replied yet.
func (c *Core) memberMismatch(p *follower) Hindrance {
	switch {
	case p.AnsweredRound == 0:
	case !c.runsAsIntended(p) && p.witness.Limit > 0:
		return "it runs as a witness, but is to be a full member; add it as a witness, or start it " +
			"empty as a full member"
	case !c.runsAsIntended(p):
		return "it is to be a witness, but runs as a full member; add it as a full member, or start it " +
			"empty as a witness"
	case (hasWitness(c.configuration()) || c.leading.change != nil &&
		hasWitness(&c.leading.change.target)) && c.peerRevision(p.ID) != nil &&
		!c.understands(p.ID, envelope.Revision3):
		return "it runs an earlier release, which knows no witnesses; upgrade it"
	}
	return ""
}

// drains reports whether this member is a leader that delays commands until [Core.awaitFullVoters] succeeds.
func (c *Core) drains() bool {
	return c.leading != nil && c.leading.change != nil && c.leading.change.drains
}

// resumeCommands accepts the commands that awaitFullVoters delayed, once that delay ends.
func (c *Core) resumeCommands() {
	if l := c.leading; l != nil {
		drained := l.drained
		if l.drained = c.drains(); drained && !l.drained {
			c.releaseProposals()
			c.takeWaiting()
		}
	}
}

// awaitFullVoters reports whether every majority of the new voters has a full voter with the whole log. That is
// required if the new voters include a witness, which may have skipped or discarded any entry. Under load the full
// voters might never have the whole log, so the leader delays new commands while enough of them are nearly caught up.
// It returns an error if those voters make no progress.
func (c *Core) awaitFullVoters(ch *change) (ready bool, err error) {
	voters, last := ch.target.Voters, c.tail.Last().Index
	if !slices.ContainsFunc(voters, isWitness) || inEveryMajority(voters, c.stored) >= last {
		return true, nil
	}
	ch.drains = last == inEveryMajority(voters, func(id raft.PeerID) raft.Index {
		if id == c.o.ID || c.caughtUp(c.peer(id)) && !c.voteStatus(id).suspended() {
			return last
		}
		return 0
	})
	for _, v := range voters {
		if p := c.peer(v.ID); !ch.drains && p != nil && !isWitness(v) && !c.caughtUp(p) {
			if err = c.checkJoiner(&joiner{peer: v, since: ch.since}, &p.catchUp); err == nil {
				break
			}
		}
	}
	return false, err
}
