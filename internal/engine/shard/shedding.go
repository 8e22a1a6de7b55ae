package shard

import (
	"maps"
	"slices"
	"time"

	"github.com/jraft-go/jraft/raft"
)

const (
	// maxShedding is how many groups are asked at a time. A disk that is nearly full names thousands.
	maxShedding = 4
	// shedPatience is how long a group counts among them: its state machine may be stuck.
	shedPatience = time.Second
	// shedRetry is when a group that has not finished is asked again.
	shedRetry = time.Minute
	// shedPause follows a look through all groups, which is too costly for each write.
	shedPause = 100 * time.Millisecond
)

// Shedding decides which groups are asked to take a snapshot and drop their trailing entries, of
// those that a shared log names. The zero value has asked none.
type Shedding struct {
	busy   []raft.GroupID
	asked  map[raft.GroupID]request
	lookAt time.Duration
}

type request struct{ at, again time.Duration }

// Ask calls ask for the first few groups that were not asked lately. That reports whether the group
// runs.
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

// Done records that a group has shed what it could. If the log keeps naming it, as it does while a
// follower needs its entries, it spends at most a fifth of its time on snapshots.
func (s *Shedding) Done(now time.Duration, group raft.GroupID) {
	s.busy = slices.DeleteFunc(s.busy, func(g raft.GroupID) bool { return g == group })
	if r, ok := s.asked[group]; ok {
		s.asked[group] = request{r.at, now + max(4*(now-r.at), shedPatience)}
	}
}
