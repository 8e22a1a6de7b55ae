package replica

import (
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/core/clock"
)

// logClock applies the leader's rule for timestamps outside the event loop, and on every member. It does not depend on a
// published status, which a group that is asleep does not renew.
type logClock struct {
	mu sync.Mutex
	// group has no readings of peers, only the latest applied timestamp.
	group clock.Group
}

// noteAppliedTime is the value of apply.Applier.NoteTime.
func (r *Replica) noteAppliedTime(t time.Time) {
	r.logClock.mu.Lock()
	defer r.logClock.mu.Unlock()
	r.logClock.group.Applied(r.Now(), t)
}

// EntryTime estimates the wall-clock timestamp that a log entry would get if it were appended now. The result is never
// earlier than the timestamp of an applied entry.
func (r *Replica) EntryTime() time.Time {
	// Only a leader knows its skew. On other members it is 0.
	wall := time.Now().Add(-r.currentView().Seen.Skew)
	r.logClock.mu.Lock()
	defer r.logClock.mu.Unlock()
	agreed := r.logClock.group.Agreement(r.Now(), wall.Round(0), nil, 0)
	return agreed.EntryTime()
}
