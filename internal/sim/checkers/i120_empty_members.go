package checkers

import (
	"slices"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// SnapshotFirst names the invariant that, with core.Options.SnapshotFirst, a full member does not get the start of a log
// that the leader's snapshot covers. docs/service/CHANGE_YOUR_PROGRAM.md names the exceptions: a leader that is a witness, has lost its state,
// has diverged or fails to save, and a member that only the witness reaches.
//
// The checker reads the entries that leaders send, and the writes that follow a witness's relay.
const SnapshotFirst = "I120 an empty member begins with a snapshot"

func (h *History) beginsWithSnapshot(s *step) {
	if !h.limits.SnapshotFirst || s.m.Witness {
		return
	}
	if s.singleInput && len(s.received) == 1 && s.before.Last.Index <= 1 && s.before.Leader != "" {
		_, isRelay := s.received[0].Body.(*message.Relay)
		h.Check(!isRelay || len(s.out.Write.Entries) == 0, SnapshotFirst,
			"m%d is empty and has a leader, but takes entries from the witness", s.m.Index)
	}
	if s.before.Role != core.Leader || s.before.LacksState || s.m.FailedToSaveIn == s.before.Term ||
		slices.Contains(s.after.Configuration.Verification.Diverged, s.m.ID) {
		return
	}
	for i := range s.out.Messages {
		msg := &s.out.Messages[i]
		if b, ok := msg.Body.(*message.AppendEntries); ok && len(b.Entries) > 0 && !h.countsAsWitness(s, msg.To) {
			first := b.Entries[0].Index
			h.Check(first > 2 || first > s.before.Snapshot.Last.Index, SnapshotFirst,
				"m%d sends %s the log from entry %d, although it has the snapshot %v", s.m.Index, msg.To, first, s.before.Snapshot.Last)
		}
	}
}

// countsAsWitness reports whether a peer runs as a witness, or the leader has been told to make it one.
func (h *History) countsAsWitness(s *step, id raft.PeerID) bool {
	for _, k := range []*raft.Configuration{h.Members(), s.config, &s.after.Configuration, s.before.Changing, s.after.Changing} {
		if k != nil && k.IsWitness(id) {
			return true
		}
	}
	return h.member(id).Witness
}
