package replica

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/snapshot"
)

// Tuning is the internal form of node.Tuning, which documents it.
type Tuning struct {
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	SuspicionTimeout  time.Duration
	Snapshot          snapshot.Policy
}

// Tuned holds a Tuning with its defaults filled in, and the original that the user passed.
type Tuned struct {
	Tuning
	Given Tuning
}

// Tuned returns the tuning that is in effect.
func (r *Replica) Tuned() Tuned { return *r.tuned.Load() }

// Tune sets the timeouts and snapshot policy, and waits until they are in effect. It fails only if the replica has
// stopped.
func (r *Replica) Tune(t Tuned) error {
	// Serialize calls of Tune, because the event loop can queue only one such request at a time.
	r.tuning.Lock()
	defer r.tuning.Unlock()
	call := &tuneCall{&t, r.durable(), make(chan struct{})}
	if err := r.inbox.tune(call); err != nil {
		return err
	}
	return r.receive(context.Background(), call.done)
}

// catchUpScales reports whether the limit on the log that is kept for lagging followers grows with the snapshot's size.
// It does unless the user has set Snapshot.CatchUpBytes.
func (t *Tuned) catchUpScales() bool { return t.Given.Snapshot.CatchUpBytes == 0 }

// keepsForLagging reports whether the log keeps more than Snapshot.TrailingEntries for a member that lacks those entries. A
// number that the user has set is a limit.
func (t *Tuned) keepsForLagging(isDurable bool) bool {
	return isDurable && t.Given.Snapshot.TrailingEntries == 0
}

// ElectionTimeout returns the election timeout that is in effect.
func (r *Replica) ElectionTimeout() time.Duration { return r.tuned.Load().ElectionTimeout }

func (r *Replica) heartbeatInterval() time.Duration { return r.tuned.Load().HeartbeatInterval }

// tuneCall asks the event loop to apply new settings. The loop closes done when they are in effect.
type tuneCall struct {
	*Tuned
	isDurable bool
	done      chan struct{}
}

// finishTune completes a pending call of Tune, if any, after the Raft core has received the new settings.
func (l *loop) finishTune() {
	t, r := l.work.tuner, l.replica
	if t == nil {
		return
	}
	l.work.tuner = nil
	r.snapshotter.SetPolicy(t.Snapshot, t.Given.Snapshot.BytesPerSecond)
	r.tuned.Store(t.Tuned)
	r.log.Info("raft: timeouts and snapshot policy were set", "tuning", t.Tuning)
	close(t.done)
}

func (t *tuneCall) forMember() member.Tuning {
	return member.Tuning{
		Timeouts: core.Timeouts{
			Election: t.ElectionTimeout, Heartbeat: t.HeartbeatInterval, Suspicion: t.SuspicionTimeout,
		},
		Retention: core.Retention{
			TrailingEntries: t.Snapshot.TrailingEntries, TrailingBytes: t.Snapshot.TrailingBytes,
			CatchUpBytes: t.Snapshot.CatchUpBytes, CatchUpScales: t.catchUpScales(),
			KeepsForLagging: t.keepsForLagging(t.isDurable),
		},
	}
}
