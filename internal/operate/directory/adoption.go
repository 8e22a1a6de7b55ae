package directory

import (
	"cmp"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/raft"
)

// adopt records a group in a phase. One that is only Found gives way: it may be what a deletion has
// left of an earlier group of that name.
func (s *State) adopt(c *Adopt, phase Phase, ch *Changes) error {
	g, named := s.groups[c.Name]
	name, recorded := s.names[c.ID]
	switch {
	case g.ID == c.ID && g.Phase == Ready:
		return nil
	case named && (g.Phase != Found || phase == Found), recorded && name != c.Name, s.Dead(c.ID):
		return ErrTaken
	case !named && len(s.groups) >= c.Limit:
		return ErrFull
	}
	s.change(Group{
		Name: c.Name, ID: c.ID, Phase: phase, Created: cmp.Or(g.Created, s.Index),
		Replicas: c.Replicas, Voters: c.Voters, Conf: c.Conf, Life: c.Life,
	}, ch)
	return nil
}

func (s *State) claim(c *Claim, ch *Changes) error {
	if s.GivenUp(c.ID) {
		return ErrTaken
	}
	phase := Found
	if c.Works {
		phase = Ready
	}
	return s.adopt(&c.Adopt, phase, ch)
}

// Made reports whether some directory has made the id, rather than a program.
func Made(id raft.GroupID) bool {
	_, tag, _, ok := splitID(id)
	return ok && MarkedTag(tag)
}

// Claimable returns the name of a group that a directory has made, and this one has never heard of.
func (s *State) Claimable(id raft.GroupID) (name string, ok bool) {
	_, recorded := s.names[id]
	ended, _ := s.ended(id)
	return s.NameOf(id), !recorded && !ended && Made(id)
}

// IsNew reports whether the directory has yet to place a group.
func (s *State) IsNew() bool { return len(s.series) == 0 }

// Awaited returns the processes that may have groups which a new directory lacks: those of its
// members, and of the members of its groups, that have not joined. A process claims its groups
// before it joins. A directory inherits if it has groups of an earlier one.
func (s *State) Awaited(members []raft.PeerID) (ids []raft.PeerID, inherits bool) {
	if !s.IsNew() {
		return nil, false
	}
	ids = slices.Clone(members)
	for id := range s.names {
		if inherits = Made(id); inherits {
			ids = slices.AppendSeq(ids, maps.Keys(s.load))
			break
		}
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id raft.PeerID) bool {
		_, joined := s.processes[id]
		return joined
	}), inherits
}
