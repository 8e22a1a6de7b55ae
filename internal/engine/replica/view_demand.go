package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/engine/shard"
)

// Building a View costs more than applying a command. So a member of a shared Host publishes a view only when its
// [core.Summary] changes or is not stable. Only then can there be an event or something to log. After any other turn
// the member marks the view as outdated, and the next reader builds a new one.

// memberLock lets a reader inspect the member between two turns. A reader may wait for a turn, which never blocks. A
// turn never waits for a reader: the turn is skipped, and the shard continues with the other members.
type memberLock struct {
	mu          sync.Mutex
	turnSkipped atomic.Bool // a turn found mu locked, so the reader must wake the member
	outdated    atomic.Bool // the member has had a turn since its view was built; changed under mu
}

// beginTurn tries to lock the member for a turn. If that fails, the reader that holds the lock wakes the member again.
func (k *memberLock) beginTurn() bool {
	if k.mu.TryLock() {
		return true
	}
	k.turnSkipped.Store(true)
	return k.mu.TryLock() // the reader may have unlocked before it could see the flag
}

func (k *memberLock) endTurn() { k.mu.Unlock() }

// maxViewAge is the age up to which a reader accepts an outdated view. It bounds the cost of a caller that asks for the
// status with every request.
const maxViewAge = time.Millisecond

// currentView returns a view that reflects the member's last turn, or is younger than maxViewAge.
func (r *Replica) currentView() *View {
	if r.lock.outdated.Load() && r.now()-r.View().at >= maxViewAge {
		r.renewView()
	}
	return r.View()
}

// renewView rebuilds the view if it is outdated.
func (r *Replica) renewView() {
	k := &r.lock
	k.mu.Lock()
	defer func() {
		k.mu.Unlock()
		if k.turnSkipped.Swap(false) {
			r.inbox.poke()
		}
	}()
	defer r.catch("status")
	if k.outdated.Load() {
		defer k.outdated.Store(false) // clear the flag last, or another reader would accept the old view
		r.loop.publishBetweenTurns()
	}
}

// publisher is the interface through which a Replica calls its loop.
//
// No field or method of Replica or Host names the type loop, for the sake of compile times. The compiler instantiates
// every generic type that it reaches from an imported type, so each importer of package node would compile
// [member.Member] again.
type publisher interface {
	// publishDuringTurn publishes the status at once. Only the member's turn may call it.
	publishDuringTurn()
	// publishBetweenTurns stores a view of the last turn. The caller holds the memberLock.
	publishBetweenTurns()
}

func (l *loop) publishDuringTurn() { l.publish(l.turnAt) }

func (l *loop) publishBetweenTurns() {
	if l.work == nil { // otherwise a turn has failed halfway, and the member's state is unreliable
		l.replica.view.Store(l.newView(l.turnAt))
		l.replica.host.markDirty()
	}
}

// refreshStatus runs at the end of a turn. It marks the view as outdated, publishes a new view, or schedules that. It
// returns the scheduled time, or shard.Never.
func (l *loop) refreshStatus(now time.Duration) time.Duration {
	r := l.replica
	l.checkClocks(now)
	if !l.stale {
		return shard.Never
	}
	if r.onDemand() {
		outdated := r.lock.outdated.Load()
		if !l.statusUrgent && l.summary.Stable && l.member.Summary() == l.summary {
			if l.stale = false; !outdated {
				r.lock.outdated.Store(true)
			}
			return shard.Never
		}
		// Publish now. The view may be arbitrarily old, and a reader that rebuilt it would not emit the events for this
		// change.
		if outdated {
			l.publish(now)
			return shard.Never
		}
	}
	return l.publishWhenDue(now)
}

// publishWhenDue publishes the status if the rate limit allows it. Otherwise it returns the time to try again.
func (l *loop) publishWhenDue(now time.Duration) time.Duration {
	if l.nextPublishAt <= l.publishedAt {
		l.nextPublishAt = max(l.replica.host.reservePublication(now), l.publishedAt+publishInterval)
	}
	if l.statusUrgent {
		l.nextPublishAt = l.publishedAt + publishInterval
	}
	if now < l.nextPublishAt {
		return l.nextPublishAt
	}
	l.publish(now)
	return shard.Never
}
