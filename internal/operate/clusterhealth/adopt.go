package clusterhealth

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/operate/adminjson"
	"github.com/jraft-go/jraft/internal/operate/directory"
	"github.com/jraft-go/jraft/raft"
)

// Adoptable checks that the given groups can be added to the cluster's directory, and returns their leaders' reports.
// It skips groups that are already listed. Each group must have a leader, and all its members must have joined the
// cluster. A member outside the cluster would be considered dead, and be replaced.
func (v *View) Adoptable(ids []string) (leaders []adminjson.GroupRow, err error) {
	groups, holders := map[string]adminjson.ClusterGroup{}, map[string]raft.GroupID{}
	for _, g := range v.Groups {
		groups[string(g.Group)] = g
		if g.State != adminjson.Unlisted {
			holders[g.Name] = g.Group
		}
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(ids))) {
		leader, led := v.unlisted[raft.GroupID(id)]
		g, stored := groups[id]
		switch holder, taken := holders[g.Name]; {
		case !stored:
			return nil, fmt.Errorf("no process that answers has the group %q", id)
		case g.State != adminjson.Unlisted:
			continue
		// A group with an invalid name could not be restored from a backup, so reject it.
		case directory.CheckName(g.Name) != nil:
			return nil, fmt.Errorf("group %s can't be adopted: %w", id, directory.CheckName(g.Name))
		case taken && groups[string(holder)].State == adminjson.Unlisted:
			return nil, fmt.Errorf("the groups %s and %s can't both have the name %s: adopt one of them",
				holder, id, g.Name)
		case taken:
			return nil, fmt.Errorf("the groups %s and %s can't both have the name %s. To serve "+
				"%[2]s, stop that name's clients, back up the group that has it, run raftctl delete-group "+
				"%[3]s, and repeat this", holder, id, g.Name)
		case !led:
			return nil, fmt.Errorf("group %s has no leader, or has replicas of another group of that "+
				"name: start a majority of its voters as processes of the cluster, and no others", id)
		}
		for _, member := range slices.Concat(leader.Voters, leader.Learners) {
			is := func(p adminjson.ClusterProcess) bool { return p.ID == member }
			if !slices.ContainsFunc(v.Processes, is) {
				return nil, fmt.Errorf("%s is a member of group %s, and has not joined the cluster: start "+
					"it as a process of the cluster, or remove it from the group", member, id)
			}
		}
		holders[g.Name], leaders = g.Group, append(leaders, leader)
	}
	return leaders, nil
}
