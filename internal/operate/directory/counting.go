package directory

import (
	"slices"

	"github.com/jraft-go/jraft/internal/operate/notice"
	"github.com/jraft-go/jraft/raft"
)

// This file implements the legacy way to delete a group (format version 1): the deletion is complete once too few
// replicas remain to form a majority. Stored logs have its commands, which must keep their effect.

// Counted reports whether the group is being deleted by the legacy method, which waits until too few replicas remain to
// form a majority.
func (g Group) Counted() bool { return g.Phase == Deleting && !g.ByLog }

func (s *State) enlist(r *Replica, ch *Changes) error {
	g, _ := s.GroupByID(r.ID)
	if g.Phase == Deleting || s.Dead(r.ID) {
		return ErrNoGroup
	}
	if p, known := s.processes[r.On]; known && p.State != notice.Active {
		return ErrDrained
	}
	if g.Phase == Ready && !slices.Contains(g.Joining, r.On) {
		g.Joining = append(s.knownProcesses(g.Joining), r.On)
		s.change(g, ch)
	}
	return nil
}

// knownProcesses returns a new list of the ids that belong to registered processes, without duplicates.
func (s *State) knownProcesses(ids []raft.PeerID) (list []raft.PeerID) {
	for _, id := range ids {
		if _, ok := s.processes[id]; ok && !slices.Contains(list, id) {
			list = append(list, id)
		}
	}
	return list
}

func (s *State) deleteByCount(g Group, ch *Changes) {
	g.Phase, g.Replicas, g.Joining = Deleting, s.knownProcesses(slices.Concat(g.Replicas, g.Joining)), nil
	s.endIfNoMajority(g, ch)
}

func (s *State) drop(g Group, by raft.PeerID, ch *Changes) {
	if at := slices.Index(g.Replicas, by); at >= 0 && g.Counted() {
		g.Replicas = slices.Delete(slices.Clone(g.Replicas), at, at+1)
		s.endIfNoMajority(g, ch)
	}
}

// endIfNoMajority completes the deletion of g, and frees its name, if too few replicas remain to form a majority.
// Otherwise it stores the updated record.
func (s *State) endIfNoMajority(g Group, ch *Changes) {
	if len(g.Replicas) > g.Voters/2 {
		s.change(g, ch)
	} else {
		s.end(g, ch)
	}
}
