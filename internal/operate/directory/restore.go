package directory

import (
	"errors"
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/raft"
)

// A backup is restored into a new, hidden group, called a staged group. It is managed like any other group, but has a
// name that no client can use. Once it has the data, the original group is deleted, and the staged group takes over the
// name.

const stagedSuffix = "~restore"

// StagedName returns the internal name of the hidden group into which a backup of the named group is restored.
func StagedName(name string) string { return name + stagedSuffix }

// RealName undoes [StagedName]. It returns any other name as it is.
func RealName(name string) string { return strings.TrimSuffix(name, stagedSuffix) }

// Staged reports whether g is the hidden target of a restore that has not finished yet.
func (g Group) Staged() bool { return RealName(g.Name) != g.Name }

// Restoring is the phase that [State.Resolve] reports for a name that has no group at present, but is being restored
// from a backup. It is never stored.
const Restoring Phase = "restoring"

// Resolve looks up a group name on behalf of a client. If the name has no group but is being restored from a backup,
// the result has the phase Restoring. If the name is unknown, the result is the zero Group.
func (s *State) Resolve(name string) Group {
	if g, exists := s.groups[name]; exists && !g.Staged() {
		return g
	}
	if g, staged := s.groups[StagedName(name)]; staged {
		return Group{Name: name, Phase: Restoring, Origin: g.Origin}
	}
	return Group{}
}

// Stage is the command that begins a restore. For each name, it creates a hidden group to receive the backup, replacing
// that of any earlier attempt. If Stage.First is 0, it only reserves the names, so that clients can't create them.
type Stage struct {
	Names []string `json:"names"`
	// First is the index at which the logs of the new groups begin.
	First raft.Index `json:"first,omitempty"`
	Limit int        `json:"limit"` // the maximum number of groups
}

const (
	// MaxStaged is the maximum number of group names in one [Stage] command.
	MaxStaged = 256
	// MaxFirst is the highest index at which a group's log may begin. It equals the limit on node.Options.FirstIndex.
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
		// Keep the first log index and the original group ID from any earlier restore attempt. They came from the group
		// being replaced, which may be gone by now.
		s.change(Group{Name: StagedName(name), Phase: Placing, Created: s.Index,
			First: max(c.First, before.First), Origin: before.Origin}, ch)
	}
	return nil
}

// activate completes a restore by giving the restored group its real name. It first starts deleting any old group of
// that name. It returns ErrDeleting until the name is free, so the caller must retry.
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
