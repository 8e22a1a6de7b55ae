package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Tuning is the part of [Options] that can change while a member runs. The fields mean the same
// there, and zero means the default.
type Tuning struct {
	ElectionTimeout   time.Duration
	HeartbeatInterval time.Duration
	SuspicionTimeout  time.Duration
	Snapshot          SnapshotPolicy // Keep can't change: the store was opened with it
}

// Tuning returns what was last given to [Node.Tune], or to [Start]. Zeros stay zeros, so the
// defaults follow if you change only ElectionTimeout.
func (n *Node) Tuning() Tuning { return n.tuned.Load().given }

// Tune replaces this member's timeouts and snapshot policy until it stops. They are in force when
// it returns, for which it waits neither for a disk nor for a peer. After an error nothing has
// changed. To change one field, start from [Node.Tuning]. In a [Host] the timeouts can't change.
//
// Members may have different timeouts, but a follower's must cover its leader's heartbeats. So
// raise them on the leader last, and lower them on the leader first. Leases stay safe in any order:
// promises keep the length with which they were given. A leader that lowers ElectionTimeout to
// about its former HeartbeatInterval may lose its lease for a round trip.
//
// It corresponds to com.alipay.sofa.jraft.Node.resetElectionTimeoutMs.
func (n *Node) Tune(t Tuning) error {
	if h := &n.host.opts; !n.host.private {
		t.ElectionTimeout = cmp.Or(t.ElectionTimeout, h.ElectionTimeout)
		t.HeartbeatInterval = cmp.Or(t.HeartbeatInterval, h.HeartbeatInterval)
		t.SuspicionTimeout = cmp.Or(t.SuspicionTimeout, h.SuspicionTimeout)
	}
	call := &tuneCall{tuned: newTuned(t), done: make(chan struct{})}
	err := n.checkTuning(t)
	if err == nil {
		n.tuning.Lock() // bounds the inbox
		defer n.tuning.Unlock()
		err = n.inbox.tune(call)
	}
	if err == nil {
		err = n.receive(context.Background(), call.done)
	}
	if err != nil {
		return n.wrap("tune", raft.NotAppended, err)
	}
	return nil
}

func (n *Node) checkTuning(t Tuning) error {
	var errs []error
	bad := func(field string, value any, need string) {
		errs = append(errs, fmt.Errorf("the field Tuning.%s is %v, need %s", field, value, need))
	}
	o := t.options()
	o.validateTuning(bad)
	if keep := n.opts.Snapshot.Keep; o.Snapshot.Keep != keep {
		bad("Snapshot.Keep", o.Snapshot.Keep, fmt.Sprintf("%d until the member restarts", keep))
	}
	shared := func(field string, given, fixed time.Duration) {
		if !n.host.private && given != fixed {
			bad(field, given, fmt.Sprintf("%v, which all groups of the Host share", fixed))
		}
	}
	shared("ElectionTimeout", o.ElectionTimeout, n.opts.ElectionTimeout)
	shared("HeartbeatInterval", o.HeartbeatInterval, n.opts.HeartbeatInterval)
	shared("SuspicionTimeout", o.SuspicionTimeout, n.opts.SuspicionTimeout)
	return errors.Join(errs...)
}

func (o *Options) tuning() Tuning {
	return Tuning{o.ElectionTimeout, o.HeartbeatInterval, o.SuspicionTimeout, o.Snapshot}
}

// options returns the tuning as options, with their defaults.
func (t Tuning) options() Options {
	return Options{
		ElectionTimeout: t.ElectionTimeout, HeartbeatInterval: t.HeartbeatInterval,
		SuspicionTimeout: t.SuspicionTimeout, Snapshot: t.Snapshot,
	}.withDefaults()
}

// tuned is a tuning with its defaults, and as it was given.
type tuned struct {
	Tuning
	given Tuning
}

func newTuned(given Tuning) *tuned {
	o := given.options()
	return &tuned{o.tuning(), given}
}

// catchUpScales reports whether Snapshot.CatchUpBytes was left to its default.
func (t *tuned) catchUpScales() bool { return t.given.Snapshot.CatchUpBytes == 0 }

func (n *Node) electionTimeout() time.Duration { return n.tuned.Load().ElectionTimeout }

func (n *Node) heartbeatInterval() time.Duration { return n.tuned.Load().HeartbeatInterval }

// tuneCall is a caller of Tune.
type tuneCall struct {
	*tuned
	done chan struct{}
}

// feedTunes follows the other inputs, so that a snapshot that was finished before the call compacts
// the log by the policy of its time.
func (l *loop) feedTunes(now time.Duration) {
	for _, t := range l.work.tunes {
		l.member.SetTimeouts(now, core.Timeouts{
			Election: t.ElectionTimeout, Heartbeat: t.HeartbeatInterval, Suspicion: t.SuspicionTimeout,
		})
		l.core.SetRetention(now, core.Retention{
			TrailingEntries: t.Snapshot.TrailingEntries, TrailingBytes: t.Snapshot.TrailingBytes,
			CatchUpBytes: t.Snapshot.CatchUpBytes, CatchUpScales: t.catchUpScales(),
		})
		l.node.snapshotter.SetPolicy(t.Snapshot)
		l.node.tuned.Store(t.tuned)
		l.node.log.Info("raft: timeouts and snapshot policy were set", "tuning", t.Tuning)
		close(t.done)
	}
	l.work.tunes = nil
}
