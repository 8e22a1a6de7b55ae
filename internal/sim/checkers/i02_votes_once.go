package checkers

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// votesOnce is I2 (§5.2): each server will vote for at most one candidate in a given term. Figure 2
// adds that the vote is on stable storage before it is announced.
//
// A vote is announced by a granting reply, or by a request for votes: a candidate votes for itself. Both messages are
// compared with all votes that the member ever announced, across crashes, and with what its disk holds at this moment.
// The log that a candidate claims to have must be on its disk, too, because voters decide by that claim.
func (h *History) votesOnce(m *Member, msg *raft.Message) {
	candidate := raft.PeerID("")
	switch b := msg.Body.(type) {
	case *message.RequestVote:
		if !b.Pre {
			candidate = m.ID
			last := m.Durable.Last()
			h.Check(b.Last.Index <= last && m.Durable.log[b.Last.Index-1].term == b.Last.Term,
				"I2 one vote per term", "m%d asks for votes with %v as its last entry, and its disk ends at %d",
				m.Index, b.Last, last)
		}
	case *message.RequestVoteReply:
		if b.Granted && !b.Pre {
			candidate = msg.To
		}
	}
	if candidate == "" {
		return
	}
	announced, again := m.ballot.announced[msg.Term]
	h.Check(!again || announced == candidate, "I2 one vote per term",
		"m%d voted for %s and %s in term %d", m.Index, announced, candidate, msg.Term)
	h.Check(m.ballot.onDisk[msg.Term] == candidate, "I2 one vote per term",
		"m%d says that it voted for %s in term %d, its disk says %q", m.Index, candidate, msg.Term,
		m.ballot.onDisk[msg.Term])
	m.ballot.announced[msg.Term] = candidate
}

// ballots records the candidate that a member voted for in each term, both as stored on disk and as announced in
// messages.
type ballots struct {
	// onDisk holds the durable vote of each term. Don't iterate over the map, because its random order would make runs
	// nondeterministic.
	onDisk    map[raft.Term]raft.PeerID
	announced map[raft.Term]raft.PeerID
	// hard is the durable hard state at the last check.
	hard raft.HardState
}
