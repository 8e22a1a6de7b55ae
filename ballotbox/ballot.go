package ballotbox

import (
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// Ballot counts the votes of one election (§5.2). Each voter counts once, even if its answer is duplicated.
type Ballot struct {
	answers []answer // one for each voter
}

type answer struct {
	by      raft.Incarnation
	granted bool
}

// Reset forgets all answers, to start a new election.
func (b *Ballot) Reset() { b.answers = b.answers[:0] }

// Record records whether a voter has granted its vote. Repeated answers are ignored. But an answer with a different
// data directory ID (by.Number) replaces the voter's earlier answer.
func (b *Ballot) Record(by raft.Incarnation, granted bool) {
	at := slices.IndexFunc(b.answers, func(a answer) bool { return a.by.ID == by.ID })
	if at < 0 {
		b.answers = append(b.answers, answer{by, granted})
	} else if b.answers[at].by != by {
		b.answers[at] = answer{by, granted}
	}
}

// Won reports whether a quorum has granted its vote.
//
// The election that bootstraps a group is stricter: a single rejection loses it. The rejecting voter may have data that
// shows that the group already exists; see [raft.Incarnation].
func (b *Ballot) Won(c *raft.Configuration) bool {
	if !c.Founded() && slices.ContainsFunc(b.answers, func(a answer) bool { return !a.granted }) {
		return false
	}
	return Agreed(c, func(id raft.PeerID) bool {
		n, granted := b.Answer(id)
		return granted && c.Counts(id, n)
	})
}

// Unanimous reports whether every voter granted its vote.
func (b *Ballot) Unanimous(c *raft.Configuration) bool {
	return !slices.ContainsFunc(c.Voters, func(p raft.Peer) bool {
		_, granted := b.Answer(p.ID)
		return !granted
	})
}

// Answer returns a voter's recorded answer: the ID of its data directory (see [raft.Incarnation]), and whether it
// granted its vote. The ID is 0 if the voter has not answered.
func (b *Ballot) Answer(id raft.PeerID) (incarnation uint64, granted bool) {
	for i := range b.answers {
		if b.answers[i].by.ID == id {
			return b.answers[i].by.Number, b.answers[i].granted
		}
	}
	return 0, false
}
