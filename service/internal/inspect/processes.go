package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/jraft-go/jraft/internal/disk/datadir"
	"github.com/jraft-go/jraft/raft"
)

// This file reads the data directories of several processes together.

// processes is the open data directories of a request.
type processes struct {
	dirs []*datadir.StoppedHost
	// listed is the newest of their copies of the cluster's list of groups. It is nil for Hosts outside a cluster.
	listed *GroupList
}

// replicas is one group in the directories of several processes.
type replicas struct {
	// members share their joined log, and differ in their snapshots and states. The most promising one comes first.
	members []*datadir.Stopped
	// unseen lists the voters whose logs are missing, if those are a majority. They may have committed further entries.
	unseen []raft.PeerID
}

func (r *request) runProcesses() error {
	all, err := r.openProcesses()
	if err != nil {
		return err
	}
	if !r.mayTakeAllGroups() {
		id, err := r.chooseGroup(all.storedIDs())
		if err != nil {
			return err
		}
		return r.runJoined(all, id)
	}
	if all.listed == nil {
		r.note("warning: this program finds no list of a cluster's groups, so a group that only other processes have is left out")
	}
	ids := all.idsByName()
	return r.runAll(all.dirs[0].Cluster(), slices.Sorted(maps.Keys(ids)), func(part *request) error {
		return part.runJoined(all, ids[raft.GroupID(part.group)])
	})
}

func (r *request) openProcesses() (*processes, error) {
	all := &processes{}
	for _, path := range r.paths() {
		if !datadir.IsHost(path) {
			return nil, fmt.Errorf("%s is not the data directory of a process that runs many groups", path)
		}
		d, err := datadir.OpenStoppedHost(path, r.openingLogger())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, explainOpening(err))
		}
		// The directory is only read, so an error of Close loses nothing.
		r.cleanups.add(func() { _ = d.Close() })
		all.dirs = append(all.dirs, d)
		if first := all.dirs[0].Cluster(); d.Cluster() != first {
			return nil, fmt.Errorf("%w: %s is of cluster %q, and %s of %q", raft.ErrWrongCluster, r.path, first, path, d.Cluster())
		}
		if s := r.listIn(path); s != nil && (all.listed == nil || s.index > all.listed.index) {
			all.listed = s
		}
	}
	return all, nil
}

func (p *processes) storedIDs() (ids []raft.GroupID) {
	for _, d := range p.dirs {
		ids = append(ids, d.Groups...)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// idsByName returns all groups under the names that they have in a backup. In a cluster, that includes the groups that none
// of the directories has.
func (p *processes) idsByName() map[raft.GroupID]raft.GroupID {
	ids := map[raft.GroupID]raft.GroupID{}
	if p.listed == nil {
		for _, id := range p.storedIDs() {
			ids[id] = id
		}
		return ids
	}
	for id, g := range p.listed.groups {
		ids[g.name] = id
	}
	return ids
}

// runJoined handles one group, with the logs of all its replicas.
func (r *request) runJoined(all *processes, id raft.GroupID) error {
	var sound []*datadir.Stopped
	var damage error
	for i, dir := range all.dirs {
		if !slices.Contains(dir.Groups, id) {
			continue
		}
		d, err := dir.Open(id)
		if err == nil {
			defer d.Close()
			err = d.LogError
		}
		if err != nil {
			r.note("warning: skipping %s: %v", r.paths()[i], err)
			damage = err
			continue
		}
		sound = append(sound, d)
	}
	switch {
	case len(sound) == 0 && damage != nil:
		return damage
	case len(sound) == 0:
		return fmt.Errorf("none of these directories has the group: add those of %v", all.listed.groups[id].replicas)
	}
	var err error
	if r.replicas, err = join(sound); err != nil {
		return err
	}
	return r.runGroup()
}

func join(members []*datadir.Stopped) (*replicas, error) {
	var life uint64
	for _, d := range members {
		life = cmp.Or(life, d.Configuration.Life)
		if d.Configuration.Life != 0 && d.Configuration.Life != life {
			return nil, fmt.Errorf("%w: process %s has another group of this name than the others: leave out the directories "+
				"of the earlier group", raft.ErrWrongCluster, d.Member.ID)
		}
	}
	slices.SortStableFunc(members, func(a, b *datadir.Stopped) int { return cmp.Compare(b.Last.Index, a.Last.Index) })
	joined := &replicas{members: datadir.Join(members)}
	conf := joined.members[0].Configuration
	for _, v := range conf.Voters {
		if !slices.ContainsFunc(members, func(d *datadir.Stopped) bool { return d.Member.ID == v.ID && d.Last.Index > 0 }) {
			joined.unseen = append(joined.unseen, v.ID)
		}
	}
	if len(joined.unseen) <= len(conf.Voters)/2 {
		joined.unseen = nil
	}
	trusted := slices.DeleteFunc(slices.Clone(joined.members), func(d *datadir.Stopped) bool {
		return slices.Contains(conf.Verification.Diverged, d.Member.ID)
	})
	if len(trusted) > 0 {
		joined.members = trusted
	}
	return joined, nil
}

// inspectReplicas tries the members in turn, because only some may have a snapshot that is old enough.
func (r *request) inspectReplicas() (first error) {
	for _, d := range r.replicas.members {
		attempt, end := r.fork()
		err := attempt.inspectStopped(d)
		end()
		if err == nil || attempt.hasOutput || r.ctx.Err() != nil {
			return err
		}
		first = cmp.Or(first, err)
	}
	if errors.Is(first, raft.ErrCompacted) || errors.As(first, new(noBackupServes)) {
		return fmt.Errorf("%w. If the group has moved, add the directories of the processes that had it before", first)
	}
	return first
}
