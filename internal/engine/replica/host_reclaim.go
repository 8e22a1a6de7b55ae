package replica

import (
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/raft"
)

// shedding rate-limits requests that groups compact their part of the shared log. Both the log writer and the event
// loops use it, hence the lock.
type shedding struct {
	mu sync.Mutex
	shard.Shedding
}

// shed asks a few of the given groups to compact their logs, because their entries keep the shared log from freeing
// space.
func (h *Host) shed(groups []raft.GroupID) {
	h.shedding.mu.Lock()
	defer h.shedding.mu.Unlock()
	h.shedding.Ask(time.Since(h.epoch), groups, func(id raft.GroupID) bool {
		r, ok := h.Group(id)
		return ok && r.inbox.accept(func(w *work) { w.Shed = true }) == nil
	})
}

func (s *shedding) done(now time.Duration, group raft.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Done(now, group)
}
