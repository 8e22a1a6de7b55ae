package checkers

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// votesOnce checks invariant I2 (§5.2, Figure 2): a server votes for at most one candidate per term, even across
// crashes, and stores its vote on disk before sending it. Sending RequestVote counts as voting for oneself.
//
// The last log entry that a candidate reports must also be on its disk, because voters base their decision on that
// entry.
func (h *History) votesOnce(m *Member, msg *raft.Message) {
	candidate := raft.PeerID("")
	switch b := msg.Body.(type) {
	case *message.RequestVote:
		if !b.Pre {
			candidate = m.ID
			last, named := m.Durable.Last(), b.Last.Index
			// A recovered candidate names the term of the entry before its recovery, with the recovery's index.
			if b.Recovered {
				named--
			}
			h.Check(b.Last.Index <= last && (named == 0 || m.Durable.log[named-1].term == b.Last.Term),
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
