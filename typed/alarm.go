package typed

import (
	"context"
	"fmt"
	"time"

	"github.com/jraft-go/jraft/raft"
)

// Alarm registers a command that the group runs by itself. The state says when: next returns the
// time at which it has to act, or the zero time if there is nothing to do. Once the time of the log
// has reached that, ring is called like any [Command], on every member:
//
//	func (s *Store) NextExpiry() time.Time { ... } // the earliest deadline
//	func (s *Store) Expire(e raft.Entry)   { ... } // removes what is due by e.Time
//
//	var _ = typed.Alarm(app, "expire", (*Store).NextExpiry, (*Store).Expire)
//
// It is never early: e.Time is not before what next returns. It is late by milliseconds, or for as
// long as the group has no leader, so other commands may meet what is overdue. Nothing has to be
// set again after an election, a move or a restore, and the group sleeps until the time has come.
//
// Like a command, next must depend only on the state. Like a query, it must change nothing, and
// should be quick. The alarm rings for as long as it is due, so ring may do a part of the work,
// such as the first thousand things. If it does not catch up for a minute, the verdict warns.
//
// With the option [Atomic], an alarm that would panic does not ring. The verdict warns, and other commands go on.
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
	_ = app.add(func() { // Command has checked that it is not too late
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

// alarm is an [Alarm] on a leader. It only decides when to try: the command decides whether to
// ring.
type alarm struct {
	actor   *actor
	worker  *worker
	next    func(state any) time.Time
	command *CommandOf[struct{}, struct{}]

	busySince time.Time // from when no command has handled all that was due; zero: it is not due
	asked     time.Time // when the last command began, by the time of the group
	rungFor   time.Time // what next had returned before the last command
	first     time.Time // when the first command for that time began
	last      time.Time // when the last command ended
}

// recheck is the longest wait for an alarm. A timer does not notice that the clock was set, or that
// the machine was suspended.
const recheck = time.Minute

func (a *alarm) step(ctx context.Context) (time.Duration, error) {
	var due time.Time
	err := a.actor.view(func(s any) {
		begun := time.Now()
		due = a.next(s)
		// So a next that searches the whole state holds up commands for a tenth of the time.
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
	var pause time.Duration // none while it works off what is overdue
	switch {
	case due.Equal(a.rungFor):
		pause = ringPause(time.Since(a.first))
	case due.After(a.asked.Add(-settle)): // it keeps up, so let more become due for the next command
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

// ringPause returns the time between two commands of an alarm that has rung for so long, and is
// still due at the same time. There may be much to do for that time. But the program may also have
// forgotten to move the time, and must not fill the log.
func ringPause(ringing time.Duration) time.Duration {
	if ringing < tolerated {
		return settle
	}
	return time.Second
}
