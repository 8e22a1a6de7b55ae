package inspect

import (
	"os"
	"path/filepath"

	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// GroupList is a process's copy of its cluster's list of groups. It has only the groups that a backup would have.
type GroupList struct {
	index  raft.Index
	groups map[raft.GroupID]listedGroup
}

type listedGroup struct {
	name     raft.GroupID
	replicas []raft.PeerID
}

// ReadGroupList returns the list that package cluster keeps in a data directory, or nil.
func ReadGroupList(path string) *GroupList {
	// A file that is missing or damaged counts as none, as it does for the process itself.
	journal, _ := os.ReadFile(filepath.Join(path, "directory", "copy"))
	s, _ := directory.DecodeJournal(journal)
	if s == nil {
		return nil
	}
	list := &GroupList{s.Index, map[raft.GroupID]listedGroup{}}
	for g := range s.Groups() {
		if (g.Phase == directory.Ready || g.Phase == directory.Found) && !g.Staged() {
			list.groups[g.ID] = listedGroup{raft.GroupID(g.Name), g.Replicas}
		}
	}
	return list
}

func (p *Program) listIn(path string) *GroupList {
	if p.ReadGroupList == nil {
		return nil
	}
	return p.ReadGroupList(path)
}
