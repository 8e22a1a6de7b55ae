package logmanager

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// InitialWrite returns the write that must be applied to a store before a member can start from it, and whether such
// a write is needed.
//
// A new log gets the number random as its incarnation; see [raft.Incarnation]. That number must be durable before the
// member first votes or acknowledges an entry. If the store is empty and the group's initial voters are known, their
// configuration becomes entry 1 of term 0. That entry has the same bytes on every member, so the logs agree on it as if
// a leader had sent it (§5.3, Log Matching).
func InitialWrite(
	group raft.GroupID, s *Stored, first raft.Configuration, random uint64,
) (w Write, needed bool) {
	w = Write{Seq: 1, Group: group}
	if s.HardState.Incarnation == 0 {
		invariant.Check(random != 0, "the random number of a new log is not zero")
		hard := s.HardState
		hard.Incarnation = random
		w.HardState, needed = &hard, true
	}
	if s.Empty() && len(first.Voters) > 0 {
		e, _ := raft.MakeEntry(nil, 0, 1, raft.EntryConfiguration, raft.EncodeConfiguration(first))
		w.Entries, needed = []raft.Entry{e}, true
	}
	return w, needed
}
