package replica

import (
	"context"
	"sync"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// This file is for a state machine that has work of its own, see bridge.Member.

// goroutines are those of [Replica.Go].
type goroutines struct {
	mu      sync.Mutex
	closed  bool
	running sync.WaitGroup
}

// wait returns when all have ended, and lets no other start.
func (g *goroutines) wait() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.running.Wait()
}

// Go calls f in a goroutine for which Stop waits, unless the member has ended.
func (r *Replica) Go(f func()) {
	g := &r.goroutines
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.closed {
		g.running.Go(f)
	}
}

// Life returns a context that ends with the member.
func (r *Replica) Life() context.Context { return r.life }

// EntryTime returns about the time that an entry would get if this member appended it now.
func (r *Replica) EntryTime() time.Time {
	seen := r.currentView().Seen
	now := time.Now().Add(seen.TimeAhead - seen.Skew).UTC()
	if applied, _ := raft.DecodeTime(r.appliedTime.Load()); applied.After(now) {
		return applied
	}
	return now
}
