package cluster

import (
	"fmt"
	"sync"

	"github.com/jraft-go/jraft/raft"
)

// load is a number of calls in progress, and their size.
type load struct{ calls, bytes int }

func (l load) plus(calls, bytes int) load { return load{l.calls + calls, l.bytes + bytes} }

// admits reports whether a group may start another call. A group with no call in progress always may. Otherwise the
// group must be using less capacity than is still free. So one group can take at most half of the capacity, and n hung
// groups that take equal parts still leave 1/(n+1) of it free.
func admits(limit, all, own load, bytes int) bool {
	return own.calls == 0 ||
		(own.calls < limit.calls-all.calls && own.bytes+bytes <= limit.bytes-all.bytes)
}

// shares limits each group's calls in progress, so that one group can't starve the others.
type shares struct {
	limit load

	mu  sync.Mutex
	all load
	// groups holds the load of each group that has calls in progress.
	groups map[raft.GroupID]load
}

func newShares(limit load) *shares { return &shares{limit: limit, groups: map[raft.GroupID]load{}} }

// take reserves capacity for one call to group g, which the caller must free with release. If the group has used up its
// share, the error wraps raft.ErrBusy.
func (s *shares) take(g raft.GroupID, bytes int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	own := s.groups[g]
	if !admits(s.limit, s.all, own, bytes) {
		return fmt.Errorf("%w: the group has %d routed calls with %d bytes in progress on one process, "+
			"which is the limit for one group", raft.ErrBusy, own.calls, own.bytes)
	}
	s.all, s.groups[g] = s.all.plus(1, bytes), own.plus(1, bytes)
	return nil
}

func (s *shares) release(g raft.GroupID, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = s.all.plus(-1, -bytes)
	s.groups[g] = s.groups[g].plus(-1, -bytes)
	if s.groups[g].calls == 0 {
		delete(s.groups, g)
	}
}
