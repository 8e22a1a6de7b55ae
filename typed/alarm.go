package typed

import (
	"context"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Alarm registers a replicated timer: a command that the leader proposes when a deadline in the state has passed. The
// next function returns the earliest deadline, or the zero time if there is none. The ring function handles the work
// that is due, and runs on every member like any [Command]:
//
//	func (s *Store) NextExpiry() time.Time { ... } // the earliest deadline
//	func (s *Store) Expire(e raft.Entry)   { ... } // removes what is due by e.Time
//
//	var _ = typed.Alarm(app, "expire", (*Store).NextExpiry, (*Store).Expire)
//
// An alarm is never early: e.Time is not before the deadline. It is late by milliseconds, or for as long as the group
// has no leader, so other commands may see overdue items. It survives elections, moves of replicas and restores, and
// the group can quiesce until the deadline.
//
// The next function must depend only on the state, must not change it, and should be quick. The ring function is called
// repeatedly while the deadline is in the past, so each call may do a part of the work, such as the first thousand
// items. If the alarm stays overdue for a minute, node.Node.Health warns.
//
// With the option [Atomic], an alarm that would panic does not ring. node.Node.Health warns, and other commands go on.
//
// Alarm returns the command for use in tests. It does nothing unless the alarm is due. Alarm treats its name and
// options as [Command] does, and panics in the same cases.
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
	// Ignore the error. app.add fails only if registration is closed, and in that case [Alarm] has already panicked.
	_ = app.add(func() {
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
	// first is when the alarm's command was first proposed for the current deadline.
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
		// The user's function a.next runs under the state's lock, and so blocks commands. Pause nine times as long as
		// it took, so that it holds the lock for only about 10% of the time.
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
	// pause is the minimum time between the previous proposal of the alarm's command and the next. It stays zero while
	// the alarm works through a backlog of overdue deadlines.
	var pause time.Duration
	switch {
	case due.Equal(a.rungFor):
		pause = ringPause(time.Since(a.first))
	// The alarm has no backlog: this deadline became due only around or after the last proposal of the alarm's command.
	// Pause briefly, so that one proposal can handle several deadlines.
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

// ringPause returns how long to wait before firing an alarm again whose deadline has not moved. The argument is the
// time since it first fired for that deadline.
//
// For the first minute the pause is short, because the alarm may be doing a large job in parts. After that it is a
// second, so that an alarm that never advances its deadline can't flood the log.
func ringPause(ringing time.Duration) time.Duration {
	if ringing < tolerated {
		return settle
	}
	return time.Second
}
