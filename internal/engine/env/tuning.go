package env

import (
	"time"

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

// CatchUpScales reports whether the limit on the log that is kept for lagging followers grows with the snapshot's size.
// It does unless the user has set Snapshot.CatchUpBytes.
func (t *Tuned) CatchUpScales() bool { return t.Given.Snapshot.CatchUpBytes == 0 }

// KeepsForLagging reports whether the log keeps more than Snapshot.TrailingEntries for a member that lacks those entries. A
// number that the user has set is a limit.
func (t *Tuned) KeepsForLagging(isDurable bool) bool {
	return isDurable && t.Given.Snapshot.TrailingEntries == 0
}

// SnapshotFirst reports whether an empty member begins with the leader's snapshot, even if the log has all entries. A program
// that raises a trailing limit wants its members to have the old entries.
func (t *Tuned) SnapshotFirst(isTyped bool) bool {
	own, usual := t.Given.Snapshot, snapshot.Policy{}.WithDefaults()
	isRaised := own.TrailingEntries > usual.TrailingEntries || own.TrailingBytes > usual.TrailingBytes || own.TrailingBytes < 0
	return isTyped && !isRaised
}

// Tuned returns the tuning that is in effect. The caller must not change it.
func (e *Env) Tuned() *Tuned { return e.tuned.Load() }

// SetTuned is called by the event loop, once the core has the new settings.
func (e *Env) SetTuned(t *Tuned) { e.tuned.Store(t) }

// ElectionTimeout returns the election timeout that is in effect.
func (e *Env) ElectionTimeout() time.Duration { return e.tuned.Load().ElectionTimeout }

// HeartbeatInterval returns the heartbeat interval that is in effect.
func (e *Env) HeartbeatInterval() time.Duration { return e.tuned.Load().HeartbeatInterval }
