package typed

import (
	"context"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// A held group runs no alarms, deliveries or background work. The hold is part of the replicated state. A flag in a
// snapshot's header sets it, so it arrives together with a backup, and every later snapshot keeps it. The release
// command clears it.

// Release lets a held group act: its alarms ring, its events are delivered, and its background work starts. All that
// has become due since the backup happens at once.
//
// A group is held if its backup was imported or restored with raftctl's flag --hold, or through snapshot.HoldExport.
// Release changes nothing in any other group, so it is always safe to call again.
func Release(ctx context.Context, to Target) error {
	r, err := to.Apply(ctx, []byte(bridge.Release))
	if r.Value == errEnded {
		return &raft.Error{Op: applying.name, Outcome: raft.NotAppended, Err: errEnded}
	}
	return err
}

// Held implements bridge.Holdable.
func (a *actor) Held() bool { return a.held.Load() }

// setHeld is called with the state locked for writing, so a duty sees the hold together with the state.
func (m *machine) setHeld(held bool) {
	if m.held.Store(held); !held && !m.AwaitsBackup() {
		m.resumeBackground()
	}
}

// skipHeldAlarm skips the command of an alarm in a held group. The leader of a held group proposes no alarms. But an
// alarm that was proposed before a held backup was restored may be applied after that restore.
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

// unlessHeld returns a step that does nothing while the group is held. The release changes the state, which wakes
// the worker.
func (a *actor) unlessHeld(w *worker, next step) step {
	return func(ctx context.Context) (time.Duration, error) {
		if a.Held() {
			w.caughtUp()
			return untilChange, nil
		}
		return next(ctx)
	}
}

// heldWarning returns the warning of a held group's leader, or nothing.
func (a *actor) heldWarning() []bridge.Warning {
	if !a.Held() || a.member.Node().Status().Role != node.Leader {
		return nil
	}
	return []bridge.Warning{{Kind: bridge.HeldWarning, Text: "the group is held, so it rings no alarm, delivers no " +
		"event and runs no background work; unless it is only a copy, run raftctl release"}}
}
