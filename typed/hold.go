package typed

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A group can be restored from a backup "on hold": it fires no timers, sends no events to consumers, and runs no
// background work until [Release] is called. The flag is replicated, and is stored in the header of the backup and of
// later snapshots.

// Release resumes a group that is on hold: its timers ([Alarm]) fire, its events are delivered, and its background work
// starts. Everything that has become due since the backup happens at once.
//
// A group is on hold if its backup was imported or restored with raftctl's flag --hold, or through snapshot.HoldExport.
// Otherwise Release does nothing, so it is always safe to call again.
func Release(ctx context.Context, to Target) error {
	r, err := to.Apply(ctx, []byte(bridge.Release))
	if r.Value == errEnded {
		return &raft.Error{Op: applying.name, Outcome: raft.NotAppended, Err: errEnded}
	}
	return err
}

// Held implements bridge.Machine.
func (a *actor) Held() bool { return a.held.Load() }

// setHeld pauses or resumes the group's timers, event consumers and background work. The caller holds the state's write
// lock, so that flag and state change atomically.
func (m *store) setHeld(held bool) {
	m.held.Store(held)
	if !held && !m.AwaitsBackup() {
		m.resumeBackground()
	}
}

// skipHeldAlarm ignores a timer's command while timers are paused after a restore, and reports whether it did. Such a
// command can still arrive if it was proposed before the restore.
func (m *store) skipHeldAlarm(c *envelope, held bool) (reply []byte, ok bool) {
	if !held {
		return nil, false
	}
	for _, alarm := range m.app.alarms {
		if alarm.method.name == string(c.name) {
			return resultReply(alarm.method.results, &struct{}{}), true
		}
	}
	return nil, false
}

// unlessHeld wraps a background task of the leader, so that it does nothing while the group is paused after a restore.
// It need not poll: every applied command wakes all tasks, including the one that [Release] sends.
func (a *actor) unlessHeld(w *worker, next step) step {
	return func(ctx context.Context) (time.Duration, error) {
		if a.Held() {
			w.caughtUp()
			return untilChange, nil
		}
		return next(ctx)
	}
}

// heldWarning returns a health warning, on the leader only, while the group's background work is paused after a
// restore.
func (a *actor) heldWarning() []bridge.Warning {
	if !a.Held() || a.member.Node().Status().Role != node.Leader {
		return nil
	}
	return []bridge.Warning{{Kind: bridge.HeldWarning, Text: "the group is held, so it rings no alarm, delivers no " +
		"event and runs no background work; unless it is only a copy, run raftctl release"}}
}
