package typed

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A backup can be restored on hold, which means that the group runs no alarms, deliveries or background work. The hold
// is part of the replicated state: it is a flag in the header of the backup, and of every later snapshot. The command
// that [Release] sends clears the flag.

// Release resumes the side effects of a group that is on hold: its alarms fire, its events are delivered, and its
// background work starts. Everything that has become due since the backup happens at once.
//
// A group is on hold if it comes from a backup that was imported or restored with raftctl's flag --hold, or through
// snapshot.HoldExport. Release changes nothing in any other group, so it is always safe to call again.
func Release(ctx context.Context, to Target) error {
	r, err := to.Apply(ctx, []byte(bridge.Release))
	if r.Value == errEnded {
		return &raft.Error{Op: applying.name, Outcome: raft.NotAppended, Err: errEnded}
	}
	return err
}

// Held implements bridge.Holdable.
func (a *actor) Held() bool { return a.held.Load() }

// setHeld records whether the group's side effects are suspended. The caller holds the state's write lock, so that
// alarms and deliveries see the flag and the state change together.
func (m *machine) setHeld(held bool) {
	if m.held.Store(held); !held && !m.AwaitsBackup() {
		m.resumeBackground()
	}
}

// skipHeldAlarm turns an alarm's command into a no-op while the group's side effects are suspended, and reports whether
// it did. The leader proposes no alarms during that time. But an alarm that was already in flight may be applied after
// the restore that suspended them.
func (m *machine) skipHeldAlarm(c *envelope) (reply []byte, ok bool) {
	if !m.Held() {
		return nil, false
	}
	for _, alarm := range m.app.alarms {
		if alarm.method.name == string(c.name) {
			return resultReply(alarm.method.results, &struct{}{}), true
		}
	}
	return nil, false
}

// unlessHeld wraps a task of the leader, such as an alarm, so that it does nothing while the group's side effects are
// suspended. The task needs no timer to resume: [Release] is a command, and every applied command wakes all tasks.
func (a *actor) unlessHeld(w *worker, next step) step {
	return func(ctx context.Context) (time.Duration, error) {
		if a.Held() {
			w.caughtUp()
			return untilChange, nil
		}
		return next(ctx)
	}
}

// heldWarning returns a health warning if this member is the leader and the group's side effects are suspended.
// Otherwise it returns nil.
func (a *actor) heldWarning() []bridge.Warning {
	if !a.Held() || a.member.Node().Status().Role != node.Leader {
		return nil
	}
	return []bridge.Warning{{Kind: bridge.HeldWarning, Text: "the group is held, so it rings no alarm, delivers no " +
		"event and runs no background work; unless it is only a copy, run raftctl release"}}
}
