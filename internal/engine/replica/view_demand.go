package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
)

// A view costs more than a command. So a member among thousands publishes one only when its
// [core.Summary] changes, or is not stable: that is when there may be an event, or something to
// log. After any other turn it marks the view as outdated, and the next reader builds a new one.

// memberLock lets a reader look at the member between two turns. A reader waits for a turn, which
// waits for nothing. A turn never waits for a reader: the shard goes on with the other members.
type memberLock struct {
	mu       sync.Mutex
	putOff   atomic.Bool // a turn has found it locked
	outdated atomic.Bool // the member has had a turn since its view was built; changed under mu
}

// beginTurn reports whether the member may have its turn. If not, it is woken again.
func (k *memberLock) beginTurn() bool {
	if k.mu.TryLock() {
		return true
	}
	k.putOff.Store(true)
	return k.mu.TryLock() // the reader may have left without seeing that
}

func (k *memberLock) endTurn() { k.mu.Unlock() }

// readerPatience is the age up to which a reader takes an outdated view. It bounds what a caller
// costs who asks for a status with each request.
const readerPatience = time.Millisecond

// currentView returns a view that has the member's last turn, or was made a moment ago.
func (r *Replica) currentView() *View {
	if r.lock.outdated.Load() && r.now()-r.View().at >= readerPatience {
		r.renewView()
	}
	return r.View()
}

// renewView builds the view, if it is outdated.
func (r *Replica) renewView() {
	k, l := &r.lock, &r.loop
	k.mu.Lock()
	defer func() {
		k.mu.Unlock()
		if k.putOff.Swap(false) {
			r.inbox.poke()
		}
	}()
	defer r.catch("status")
	if k.outdated.Load() {
		defer k.outdated.Store(false) // last, or another reader would take the old view
		if l.work == nil {            // else a turn has failed halfway
			r.view.Store(l.newView(l.turnAt))
			r.host.markDirty()
		}
	}
}

// refreshStatus ends a turn. It leaves the view to its readers, or publishes one, or returns when
// it will.
func (l *loop) refreshStatus(now time.Duration) time.Duration {
	r := l.replica
	l.checkClocks(now)
	if !l.stale {
		return shard.Never
	}
	if r.onDemand() {
		outdated := r.lock.outdated.Load()
		if !l.notable && l.summary.Stable && l.member.Summary() == l.summary {
			if l.stale = false; !outdated {
				r.lock.outdated.Store(true)
			}
			return shard.Never
		}
		if outdated { // the view may be of any age, and a reader must not be the first to see the news
			l.publish(now)
			return shard.Never
		}
	}
	return l.publishWhenDue(now)
}

// publishWhenDue publishes a stale status, or returns when it will.
func (l *loop) publishWhenDue(now time.Duration) time.Duration {
	if l.booked <= l.published {
		l.booked = max(l.replica.host.bookPublication(now), l.published+publishInterval)
	}
	if l.notable {
		l.booked = l.published + publishInterval
	}
	if now < l.booked {
		return l.booked
	}
	l.publish(now)
	return shard.Never
}
