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
	// shedPatience is how long a compacting group may occupy one of the maxShedding slots, so that a stuck state
	// machine can't block other groups.
	shedPatience = time.Second
	// shedRetry is the time after which a group that has not finished compacting is asked again.
	shedRetry = time.Minute
	// shedPause is the minimum time between two searches for groups to compact. Searching on every write is too costly.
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

// Ask requests a log compaction from the first few groups, skipping those that were asked recently. The callback
// delivers the request, and returns false if the group is not running.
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

// Done records that a group has finished a requested compaction. It delays the next request, so that the group spends
// at most a fifth of its time on snapshots. Otherwise a group that can't free enough space would compact continuously.
func (s *Shedding) Done(now time.Duration, group raft.GroupID) {
	s.busy = slices.DeleteFunc(s.busy, func(g raft.GroupID) bool { return g == group })
	if r, ok := s.asked[group]; ok {
		s.asked[group] = request{r.at, now + max(4*(now-r.at), shedPatience)}
	}
}
