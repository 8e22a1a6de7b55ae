package shard

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const (
	// maxShedding limits how many groups are asked to compact at once. On a nearly full disk, thousands of groups may
	// need to compact.
	maxShedding = 4
	// shedPatience limits how long a group counts towards maxShedding, because the group's state machine may be stuck.
	shedPatience = time.Second
	// shedRetry is the time after which a group that has not finished compacting is asked again.
	shedRetry = time.Minute
	// shedPause is the minimum time between two scans of all groups, which are too costly to do for each write.
	shedPause = 100 * time.Millisecond
)

// Shedding limits the rate at which groups are asked to take a snapshot and compact their logs, so that a shared log
// can free space. The zero value is ready to use.
type Shedding struct {
	busy   []raft.GroupID
	asked  map[raft.GroupID]request
	lookAt time.Duration
}

type request struct{ at, again time.Duration }

// Ask calls ask for the first few of the groups that were not asked recently. ask reports whether the group is running.
func (s *Shedding) Ask(now time.Duration, groups []raft.GroupID, ask func(raft.GroupID) bool) {
	s.busy = slices.DeleteFunc(s.busy, func(g raft.GroupID) bool {
		return now >= s.asked[g].at+shedPatience
	})
	if now < s.lookAt {
		return
	}
	if s.asked == nil {
		s.asked = map[raft.GroupID]request{}
	}
	for _, g := range groups {
		if len(s.busy) == maxShedding {
			return
		}
		if now >= s.asked[g].again && ask(g) {
			s.busy, s.asked[g] = append(s.busy, g), request{now, now + shedRetry}
		}
	}
	s.lookAt = now + shedPause
	maps.DeleteFunc(s.asked, func(_ raft.GroupID, r request) bool { return now >= r.again })
}

// Done records that a group has compacted as much as it could. The log may keep asking the group to compact, for
// example while a follower needs the group's entries. So Done delays the next request by four times the duration of
// this one, and the group spends at most a fifth of its time on snapshots.
func (s *Shedding) Done(now time.Duration, group raft.GroupID) {
	s.busy = slices.DeleteFunc(s.busy, func(g raft.GroupID) bool { return g == group })
	if r, ok := s.asked[group]; ok {
		s.asked[group] = request{r.at, now + max(4*(now-r.at), shedPatience)}
	}
}
