package datadir

import (
	"cmp"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/raft"
)

// This file lets a [Stopped] read a group whose replica has moved to another Host, and has left only its entries.

// withMovedGroups adds the groups that have moved away to the stored ones, and sorts the result.
func withMovedGroups(stored []raft.GroupID, archive *logarchive.Archive) []raft.GroupID {
	for _, f := range archive.FormerReplicas() {
		stored = append(stored, f.Group)
	}
	slices.Sort(stored)
	return slices.Compact(stored)
}

// readHistory completes a report of the live log, which is empty if the group has moved away. It ignores the log of a replica that has
// come back, and has not caught up with its predecessor yet.
func (s *Stopped) readHistory(archive *logarchive.Archive) {
	group := s.Member.Group
	var former logarchive.FormerReplica
	for _, f := range archive.FormerReplicas() {
		if f.Group == group {
			former = f
		}
	}
	if !s.Last.Less(former.Last) {
		s.addHistory(archive.History(group, s.Base))
		s.formerCommitted = min(s.Parts[len(s.Parts)-1].Committed, former.Committed)
		return
	}
	h := archive.FormerHistory(group)
	s.HasMovedAway, s.formerCommitted = true, former.Committed
	s.First, s.Last, s.LastLed = former.Last.Index+1, former.Last, former.Last
	s.Configuration = h.Configuration
	s.Configuration.Life = cmp.Or(former.Life, h.Configuration.Life)
	s.Configuration.Origin = cmp.Or(former.Origin, h.Configuration.Origin)
	s.addHistory(h)
}
