package typed

import (
	"context"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Alarm registers a command that the group runs by itself. The state says when: next returns the time at which it has
// to act, or the zero time if there is nothing to do. Once the log's time has reached that time, ring is called like
// any [Command], on every member:
//
//	func (s *Store) NextExpiry() time.Time { ... } // the earliest deadline
//	func (s *Store) Expire(e raft.Entry)   { ... } // removes what is due by e.Time
//
//	var _ = typed.Alarm(app, "expire", (*Store).NextExpiry, (*Store).Expire)
//
// An alarm is never early: e.Time is not before the result of next. It is late by milliseconds, or for as long as the
// group has no leader, so other commands may see overdue items. Nothing has to be set again after an election, a move
// or a restore, and the group sleeps until the time has come.
//
// Like a command, next must depend only on the state. Like a query, it must change nothing, and should be quick. The
// alarm rings repeatedly while it is due, so ring may do a part of the work, such as the first thousand items. If it
// does not catch up for a minute, node.Node.Health warns.
//
// With the option [Atomic], an alarm that would panic does not ring. node.Node.Health warns, and other commands go on.
//
// The result is for tests: the command does nothing unless the alarm is due. The options, the name
// and the panics are those of [Command].
func Alarm[S any](
	app *App[S], name string, next func(*S) time.Time, ring func(*S, raft.Entry), opts ...Option,
) *CommandOf[struct{}, struct{}] {
	command := Command(app, name, func(s *S, e raft.Entry, _ struct{}) (struct{}, error) {
		if at := next(s); !at.IsZero() && !at.After(e.Time) {
			ring(s, e)
		}
		return struct{}{}, nil
	}, opts...)
	app.addAlarm(command, func(s any) time.Time { return next(s.(*S)) })
	return command
}

func (app *registry) addAlarm(command *CommandOf[struct{}, struct{}], next func(any) time.Time) {
	_ = app.add(func() { // can't fail: Command has checked that the app is not sealed
		command.method.alarm = true
		app.alarms = append(app.alarms, command)
		app.duties = append(app.duties, duty{
			name: fmt.Sprintf("the alarm %q", command.method.name), warning: warnAlarm,
			begin: func(a *actor, w *worker) step {
				return (&alarm{actor: a, worker: w, next: next, command: command}).step
			},
		})
	})
}

// alarm schedules an [Alarm] on a leader. It only decides when to propose the command. The command itself checks
// whether the alarm is due.
type alarm struct {
	actor   *actor
	worker  *worker
	next    func(state any) time.Time
	command *CommandOf[struct{}, struct{}]

	// busySince is when the alarm began to fall behind its due work. It is zero while the alarm keeps up.
	busySince time.Time
	// asked is when the alarm's command was last proposed, on the clock that timestamps log entries.
	asked time.Time
	// rungFor is the due time for which the alarm's command was last proposed.
	rungFor time.Time
	// first is when the alarm's command was first proposed for the current due time, rungFor.
	first time.Time
	// last is when the latest proposal of the alarm's command returned.
	last time.Time
}

// recheck is the longest wait before an alarm is checked again. A timer does not notice that the clock was set, or that
// the machine was suspended.
const recheck = time.Minute

func (a *alarm) step(ctx context.Context) (time.Duration, error) {
	var due time.Time
	err := a.actor.view(func(s any) {
		begun := time.Now()
		due = a.next(s)
		// Rest nine times as long as the call of next took, so that a slow next blocks commands for only about a tenth
		// of the time.
		a.worker.rest = min(max(settle, 9*time.Since(begun)), time.Second)
	})
	if err != nil {
		return 0, err
	}
	if wait := due.Sub(a.actor.now()); due.IsZero() || wait > 0 {
		a.busySince, a.rungFor = time.Time{}, time.Time{}
		if a.worker.caughtUp(); due.IsZero() {
			return untilChange, nil
		}
		return min(wait, recheck), nil
	}
	var pause time.Duration // no pause while overdue work remains
	switch {
	case due.Equal(a.rungFor):
		pause = ringPause(time.Since(a.first))
	// The alarm has no backlog: this work became due around the previous command, or later. Pause briefly, so that the
	// next command handles more work at once.
	case due.After(a.asked.Add(-settle)):
		pause, a.busySince = settle, time.Time{}
	}
	if pause -= time.Since(a.last); pause > 0 {
		return pause, nil
	}
	if a.asked = a.actor.now(); !due.Equal(a.rungFor) {
		a.rungFor, a.first = due, time.Now()
	}
	if a.busySince.IsZero() {
		a.busySince = time.Now()
	}
	a.worker.behind(time.Since(a.busySince), fmt.Sprintf("it has been due since %s; make sure that "+
		"it handles what is due, and enough of that at a time", due.UTC().Format(time.RFC3339)))
	err = apply(ctx, a.worker, a.command, struct{}{})
	a.last = time.Now()
	return 0, err
}

// ringPause returns the pause between two commands of an alarm. The argument is how long the alarm has been ringing for
// the same due time. At first the pause is short, because much work may be due at once. Later it is long, because the
// program may have forgotten to advance the due time, and must not fill the log.
func ringPause(ringing time.Duration) time.Duration {
	if ringing < tolerated {
		return settle
	}
	return time.Second
}
