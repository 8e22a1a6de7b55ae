package logmanager

import (
	"github.com/jraft-go/jraft/internal/invariant"
	"github.com/jraft-go/jraft/raft"
)

// InitialWrite returns the write that initializes a store before a member starts from it. needed is false if there is
// nothing to write.
//
// A new log gets the given random number as its unique ID; see [raft.Incarnation]. The ID must be durable before the
// member votes or acknowledges an entry.
//
// If the store is empty and the given configuration has voters, the configuration becomes entry 1 of term 0. That entry
// is identical on every member, so the logs agree on it as if a leader had sent it (§5.3, Log Matching).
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
