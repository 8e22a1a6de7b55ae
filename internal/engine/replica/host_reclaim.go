package replica

import (
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
	"github.com/jraft-go/jraft/raft"
)

// shedding is shared by the log's writer, which asks groups, and the shards, where they finish.
type shedding struct {
	mu sync.Mutex
	shard.Shedding
}

// shed asks a few of the groups whose entries keep the log from freeing space to drop them.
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
