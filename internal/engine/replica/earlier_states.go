package replica

import (
	"cmp"
	"runtime"
	"slices"
	"time"

	"github.com/jraft-go/jraft/internal/disk/logarchive"
	"github.com/jraft-go/jraft/internal/engine/retention"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/raft"
)

// This file keeps earlier versions of a state on disk. They stand for the snapshots that a member in memory would have, so
// that both reach equally far back.

// earlierStates is guarded by retention.mu.
type earlierStates struct {
	// list is sorted, oldest first. Its elements are never overwritten.
	list []raft.SnapshotMeta
	// appliedBytes is the size of the entries from the member's start to the newest state.
	appliedBytes int64
	// peakBytes is the store's largest size since the newest state. With the present size, a large deletion would hasten the
	// removal of the states that can undo it.
	peakBytes int64
	isFailing bool
	// isTidy is set if the directory has nothing but the states in the list. That is never known on Windows, which keeps
	// the links to open files.
	isTidy bool
	// isSnapshotHastened is set if the Host has asked for the next snapshot before it was due.
	isSnapshotHastened bool
}

// loadEarlierStates makes the states available for eviction. Call it before the store is opened, because that waits while the
// disk is full.
func (r *Replica) loadEarlierStates() {
	if r.retention.archive == nil {
		return
	}
	r.retention.mu.Lock()
	r.retention.earlier.list = r.dataDir().EarlierStates().List()
	r.retention.mu.Unlock()
	r.evictFromOwnDisk()
}

// evictableStates implements logarchive.Limits.States.
func (r *Replica) evictableStates() (states []logarchive.State) {
	r.retention.mu.Lock()
	defer r.retention.mu.Unlock()
	dir, list := r.dataDir(), r.retention.earlier.list
	if len(list) == 0 {
		return nil
	}
	for i, bytes := range dir.EarlierBytes(list) {
		last := list[i].Last
		states = append(states, logarchive.State{
			Path: dir.EarlierStates().At(last).Path, Time: list[i].Time, Bytes: bytes, Remove: func() { r.evictEarlierState(last) },
		})
	}
	return states
}

func (r *Replica) evictEarlierState(last raft.LogID) {
	r.retention.mu.Lock()
	defer r.retention.mu.Unlock()
	keep := slices.DeleteFunc(slices.Clone(r.retention.earlier.list), func(s raft.SnapshotMeta) bool { return s.Last == last })
	if len(keep) == len(r.retention.earlier.list) {
		// The state is gone, or the directory now belongs to another replica.
		return
	}
	if old := r.retention.use.Load(); old != nil {
		use := *old
		use.earlier = keep
		r.retention.use.Store(&use)
	}
	r.keepEarlierStates(keep)
}

// evictFromOwnDisk does nothing if the earlier states share their disk with the archive, because the log then evicts from both.
func (r *Replica) evictFromOwnDisk() {
	if budget := r.retention.ownDisk; budget != nil {
		r.host.evictStates(budget, r.opts.Dir, r.diskUse(), r.evictableStates)
	}
}

// evictStates frees room on the disk of dir, which has earlier states but no archive.
func (h *Host) evictStates(budget *logarchive.Budget, dir string, use *diskUse, states func() []logarchive.State) {
	limits := use.Limits(time.Now(), 0)
	limits.States = states
	for _, e := range budget.Plan(nil, limits, h.freeBytesIn(dir)) {
		e.State.Remove()
		budget.Freed(e, h.freeBytesIn(dir))
		e.Log(h.log)
	}
}

// isEarlierStateDue reports whether a member in memory would have taken a snapshot since the newest earlier state. The
// snapshots of a member on disk are cheap, so they don't become rarer as its state grows.
func (r *Replica) isEarlierStateDue(taken *raft.SnapshotMeta, appliedBytes int64) bool {
	e := &r.retention.earlier
	if len(e.list) == 0 {
		return true
	}
	newest := &e.list[len(e.list)-1]
	switch {
	case taken.Last.Index <= newest.Last.Index:
		return false
	// Without an archive, the log leads only from the kept snapshots.
	case !r.retention.archive.IsGrowing() || !r.leadsFrom(newest, r.retention.archive.Reach(r.opts.Group)):
		return true
	}
	logged, elapsed := appliedBytes-e.appliedBytes, taken.Time.Sub(newest.Time)
	return member.OutweighsState(logged, elapsed, e.peakBytes) && (!e.isSnapshotHastened || member.ReachesLowerBounds(logged, elapsed))
}

func (r *Replica) addEarlierState(taken *raft.SnapshotMeta, appliedBytes int64) {
	mark, err := r.snapshots.Open(taken.Last)
	if err == nil {
		defer mark.Close()
		err = r.dataDir().EarlierStates().Add(mark, r.stateFiles.Link)
	}
	if err != nil {
		r.warnOfEarlierStates(err)
		return
	}
	e := &r.retention.earlier
	*e = earlierStates{list: append(e.list, *taken), appliedBytes: appliedBytes}
}

// usefulEarlierStates returns the newest Keep states, unless full snapshots have taken their place, or they have expired.
func (r *Replica) usefulEarlierStates() []raft.SnapshotMeta {
	snapshots := r.keptSnapshots()
	if !slices.ContainsFunc(snapshots, func(s raft.SnapshotMeta) bool { return s.Mark }) {
		return nil
	}
	age := cmp.Or(time.Duration(r.host.states.archiveAge.Load()), r.opts.ArchiveAge)
	list, l := r.retention.earlier.list, retention.LifetimeOf(age)
	for l > 0 && len(list) > 0 && time.Since(list[0].Time) > l.EarlierState() {
		list = list[1:]
	}
	return list[max(len(list)-r.dataDir().Keep, 0):]
}

func (r *Replica) keepEarlierStates(keep []raft.SnapshotMeta) {
	err := r.dataDir().EarlierStates().KeepOnly(keep)
	r.retention.earlier.list, r.retention.earlier.isTidy = keep, err == nil && runtime.GOOS != "windows"
	if err != nil {
		r.warnOfEarlierStates(err)
	}
}

// warnOfEarlierStates logs only the first error, until a state was added again.
func (r *Replica) warnOfEarlierStates(err error) {
	if !r.retention.earlier.isFailing && r.Running() {
		r.log.Warn("raft: keeping the earlier states on disk failed, so a recovery may need a backup", "error", err)
	}
	r.retention.earlier.isFailing = true
}
