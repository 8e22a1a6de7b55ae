package directory

import (
	"errors"
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// A backup is restored into a staged group, which is bootstrapped, repaired and moved like any other, but under a name
// that no client can use. It gets the real name once it has the data, and the previous group of that name is deleted.

const stagedSuffix = "~restore"

// StagedName returns the name of the record of the group that is staged for a name.
func StagedName(name string) string { return name + stagedSuffix }

// RealName undoes [StagedName]. It returns any other name as it is.
func RealName(name string) string { return strings.TrimSuffix(name, stagedSuffix) }

// Staged reports whether the group waits for a backup.
func (g Group) Staged() bool { return RealName(g.Name) != g.Name }

// Restoring is the phase that [State.Resolve] gives to a name which has only a staged group. No
// record has it.
const Restoring Phase = "restoring"

// Resolve returns the record of a name as clients see it. Its Phase is empty if there is none.
func (s *State) Resolve(name string) Group {
	if g, exists := s.groups[name]; exists && !g.Staged() {
		return g
	}
	if g, staged := s.groups[StagedName(name)]; staged {
		return Group{Name: name, Phase: Restoring, Origin: g.Origin}
	}
	return Group{}
}

// Stage records a staged group for each name, replacing an earlier staged group. If First is 0, it only prevents the
// names from being created, and neither places nor replaces a group.
type Stage struct {
	Names []string   `json:"names"`
	First raft.Index `json:"first,omitempty"` // see [Group]
	Limit int        `json:"limit"`           // the maximum number of groups
}

const (
	// MaxStaged is how many names a Stage may have.
	MaxStaged = 256
	// MaxFirst is the limit of node.Options.FirstIndex.
	MaxFirst = 1 << 62
)

func (c *Stage) check() error {
	if len(c.Names) == 0 || len(c.Names) > MaxStaged || c.First > MaxFirst {
		return fmt.Errorf("it stages %d groups at index %d, and the limits are %d and %d", len(c.Names),
			c.First, MaxStaged, uint64(MaxFirst))
	}
	var errs []error
	for _, name := range c.Names {
		errs = append(errs, CheckName(name))
	}
	return errors.Join(errs...)
}

func (s *State) stage(c *Stage, ch *Changes) error {
	added := 0
	for _, name := range c.Names {
		if _, exists := s.groups[StagedName(name)]; !exists {
			added++
		}
	}
	if added > 0 && len(s.groups)+added > c.Limit {
		return ErrFull
	}
	for _, name := range c.Names {
		before, exists := s.groups[StagedName(name)]
		if exists && c.First == 0 {
			continue
		} else if exists {
			s.end(before, ch)
		}
		// Keep First and Origin from the earlier staged group. They derive from the group that is being replaced, which
		// may be gone by now.
		s.change(Group{Name: StagedName(name), Phase: Placing, Created: s.Index,
			First: max(c.First, before.First), Origin: before.Origin}, ch)
	}
	return nil
}

// activate gives a staged group its real name. If another group has the name, activate begins to delete that group, and
// the command must be repeated once the name is free.
func (s *State) activate(id raft.GroupID, ch *Changes) error {
	g, _ := s.GroupByID(id)
	if g.Phase != Ready {
		return ErrStale
	} else if !g.Staged() {
		return nil
	}
	name := RealName(g.Name)
	if old := s.groups[name]; old.Phase == Ready {
		g.Origin = old.Lineage()
		s.change(g, ch)
	}
	s.delete(&Delete{Name: name, Created: s.groups[name].Created, ByLog: true}, ch)
	if !s.Free(name) {
		return ErrDeleting
	}
	s.remove(g.Name)
	g.Name, g.Created, g.First = name, s.Index, 0
	s.change(g, ch)
	return nil
}

// Free reports whether a name is neither in use nor [State.Reserved].
func (s *State) Free(name string) bool {
	_, taken := s.groups[name]
	return !taken && !s.Reserved(name)
}
