package replica

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/member"
	"github.com/jraft-go/jraft/snapshot"
)

// Tuning is node.Tuning.
type Tuning struct {
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	SuspicionTimeout  time.Duration
	Snapshot          snapshot.Policy
}

// Tuned is a tuning with its defaults, and as it was given.
type Tuned struct {
	Tuning
	Given Tuning
}

// Tuned returns the tuning that is in force.
func (r *Replica) Tuned() Tuned { return *r.tuned.Load() }

// Tune returns when a tuning is in force, or why the replica has ended.
func (r *Replica) Tune(t Tuned) error {
	r.tuning.Lock() // bounds the inbox
	defer r.tuning.Unlock()
	call := &tuneCall{&t, make(chan struct{})}
	if err := r.inbox.tune(call); err != nil {
		return err
	}
	return r.receive(context.Background(), call.done)
}

// catchUpScales reports whether Snapshot.CatchUpBytes was left to its default.
func (t *Tuned) catchUpScales() bool { return t.Given.Snapshot.CatchUpBytes == 0 }

// ElectionTimeout returns the one that is in force.
func (r *Replica) ElectionTimeout() time.Duration { return r.tuned.Load().ElectionTimeout }

func (r *Replica) heartbeatInterval() time.Duration { return r.tuned.Load().HeartbeatInterval }

// tuneCall is a caller of Tune.
type tuneCall struct {
	*Tuned
	done chan struct{}
}

// finishTune sets the part of a tuning that is not the member's, and ends the call.
func (l *loop) finishTune() {
	t, r := l.work.tuner, l.replica
	if t == nil {
		return
	}
	l.work.tuner = nil
	r.snapshotter.SetPolicy(t.Snapshot)
	r.tuned.Store(t.Tuned)
	r.log.Info("raft: timeouts and snapshot policy were set", "tuning", t.Tuning)
	close(t.done)
}

func (t *Tuned) forMember() member.Tuning {
	return member.Tuning{
		Timeouts: core.Timeouts{
			Election: t.ElectionTimeout, Heartbeat: t.HeartbeatInterval, Suspicion: t.SuspicionTimeout,
		},
		Retention: core.Retention{
			TrailingEntries: t.Snapshot.TrailingEntries, TrailingBytes: t.Snapshot.TrailingBytes,
			CatchUpBytes: t.Snapshot.CatchUpBytes, CatchUpScales: t.catchUpScales(),
		},
	}
}
