package typed

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/worker"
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
// items. If the alarm stays overdue for a minute, node.Node.Health warns. It then rings only once a second, unless each call
// makes progress: it moves the deadline, or it changes the state and reaches other records than the earlier calls did.
// A call reaches other records if it reads or writes other keys of a [Map], or gives a slice or a Go map a new length.
// A cursor through a slice or a Go map counts too, for one call for each element.
// With the deadline time.Unix(0, 0), which marks a long job, any change is progress. A change counts if it is in a [Map] or
// in an exported field, but of a large slice or Go map, only the length counts.
//
// Unless the application has [NoRollback], an alarm that would panic, or leave a duplicate in a [Unique] index, does not ring.
// node.Node.Health warns, and other commands go on.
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
	app.registry.addAlarm(command, func(s any) time.Time { return next(s.(*S)) })
	return command
}

func (app *registry) addAlarm(command *CommandOf[struct{}, struct{}], next func(any) time.Time) {
	// app.add fails only if it is too late to register commands, and then [Alarm] has already panicked.
	_ = app.add(func() {
		command.method.alarm = true
		app.alarms = append(app.alarms, command)
		app.duties = append(app.duties, duty{
			name: fmt.Sprintf("the alarm %q", command.method.name), warning: warnAlarm,
			begin: func(a *actor, w *task) worker.Step {
				return (&alarm{actor: a, task: w, next: next, command: command}).step
			},
		})
	})
}

// alarm runs on the leader, and decides when to propose the command that fires an [Alarm]. The command checks the
// deadline again when it is applied.
type alarm struct {
	actor   *actor
	task    *task
	next    func(state any) time.Time
	command *CommandOf[struct{}, struct{}]

	// busySince is when the current backlog of overdue deadlines began, or zero if there is none.
	busySince time.Time
	// asked is when the alarm's command was last proposed, on the clock that timestamps log entries.
	asked time.Time
	// rungFor is the deadline for which the leader last tried to fire the [Alarm].
	rungFor time.Time
	// first is when the leader first tried to fire the [Alarm] for the current deadline.
	first time.Time
	// begun and last are when the latest proposal of the alarm's command was made, and when it returned.
	begun, last time.Time
	// parts counts the latest rings in a row that were for the deadline rungFor, and have made progress.
	parts int
	// reached has the values of [statetype.Effect].Reach of the rings for the deadline rungFor.
	reached map[uint64]bool
	// repeats counts those rings that have changed the state, but have reached nothing new.
	repeats int
	// duplicate is true if a [Unique] index has refused the latest ring.
	duplicate bool
	followers followerWindow
}

// recheck is the longest sleep before an [Alarm]'s deadline is checked again. Go's timers don't notice clock changes,
// or that the machine was suspended.
const recheck = time.Minute

// minPartInterval is the least time between the starts of two rings for the same deadline. A useful part of a job takes
// longer. The limit is for an alarm that changes the state for ever, which would keep a test's virtual time from advancing.
const minPartInterval = time.Millisecond

func (a *alarm) step(ctx context.Context) (time.Duration, error) {
	var due time.Time
	err := a.actor.store.View(func(v store.View) {
		begun := time.Now()
		due = a.next(v.State)
		// The user's function a.next runs under the state's lock, and so blocks commands. Pause nine times as long as
		// it took, so that it holds the lock for only about 10% of the time.
		a.task.SetRest(min(max(worker.Settle, 9*time.Since(begun)), time.Second))
	})
	if err != nil {
		return 0, err
	}
	if wait := due.Sub(a.actor.now()); due.IsZero() || wait > 0 {
		a.busySince, a.rungFor, a.duplicate, a.reached = time.Time{}, time.Time{}, false, nil
		a.task.CaughtUp()
		if due.IsZero() {
			return worker.UntilChange, nil
		}
		return min(wait, recheck), nil
	}
	// pause is the minimum time between two firings. It stays zero while there is a backlog of overdue deadlines.
	var pause time.Duration
	switch {
	case due.Equal(a.rungFor) && a.parts > 0:
		pause = minPartInterval - a.last.Sub(a.begun)
	case due.Equal(a.rungFor):
		pause = ringPause(time.Since(a.first))
	// The deadline is recent, so there is no backlog. Pause briefly, so that one proposal can handle several deadlines.
	case due.After(a.asked.Add(-worker.Settle)):
		pause, a.busySince = worker.Settle, time.Time{}
	}
	pause -= time.Since(a.last)
	if pause > 0 {
		return pause, nil
	}
	if due.Equal(a.rungFor) && a.parts > 0 {
		a.followers.await(ctx, a.task.member.Node(), a.task.member.ElectionTimeout())
	}
	return 0, a.ring(ctx, due)
}

// ring proposes the alarm's command for a deadline that has passed, and waits until it is applied.
func (a *alarm) ring(ctx context.Context, due time.Time) error {
	a.asked, a.begun = a.actor.now(), time.Now()
	if !due.Equal(a.rungFor) {
		a.rungFor, a.first, a.parts, a.reached, a.repeats = due, a.begun, 0, nil, 0
	}
	if a.busySince.IsZero() {
		a.busySince = a.begun
	}
	a.task.Behind(time.Since(a.busySince), a.describeBacklog())
	err := apply(ctx, a.task, a.command, struct{}{})
	a.last, a.duplicate = time.Now(), errors.Is(err, ErrDuplicate)
	switch {
	case err != nil:
		return err
	case a.isProgress(a.actor.progress[a.command.method].Load()):
		a.parts++
	default:
		a.parts = 0
	}
	return nil
}

// maxReached bounds [alarm].reached to about 2 MiB. An alarm that repeats itself only after more rings keeps its speed.
const maxReached = 1 << 16

// isProgress judges and records the effect of the latest ring. The effect is nil if this member has applied no ring.
func (a *alarm) isProgress(e *statetype.Effect) bool {
	if e == nil || !e.Changed {
		return false
	}
	if a.rungFor.Equal(time.Unix(0, 0)) {
		return true
	}
	isNew := !a.reached[e.Reach]
	if !isNew {
		a.repeats++
	}
	if a.reached == nil || len(a.reached) == maxReached {
		a.reached = map[uint64]bool{}
	}
	a.reached[e.Reach] = true
	// An alarm that advances a cursor through a slice has the same Reach in each ring, just like a stuck alarm that only counts
	// its tries. But the cursor needs at most one ring for each element, so that many repeats still count as progress.
	return isNew || a.repeats <= e.Elements || time.Since(a.first) < worker.Tolerated
}

// describeBacklog returns the text for the warning about an alarm that stays overdue.
func (a *alarm) describeBacklog() string {
	if a.duplicate {
		return `it is refused, because it would leave a duplicate; change or delete one of the values. To find them, deploy ` +
			`the index without typed.Unique, let the alarm catch up, and run "inspect state --duplicates INDEX"`
	}
	// A sweep that is stuck reaches a new record once whenever a caller has added one.
	if a.parts > 1 {
		return fmt.Sprintf("it has changed the state %d times in a row, and is still due; that is normal during a "+
			"backfill or a purge, and otherwise make sure that it handles what is due", a.parts)
	}
	return fmt.Sprintf("it has been due since %s; make sure that it handles what is due, and enough of that at a time",
		a.rungFor.UTC().Format(time.RFC3339))
}

// ringPause returns the delay after a ring that has made no progress, given how long the
// [Alarm] has been firing for that deadline. The delay is short at first, because the state's fingerprint misses some
// changes. After a minute it grows, so that a stuck handler can't flood the log.
func ringPause(ringing time.Duration) time.Duration {
	if ringing < worker.Tolerated {
		return worker.Settle
	}
	return time.Second
}

// alarmProgress records for the command of each [Alarm] the effect of its last committed run. That only paces the
// leader's proposals, so members need not agree on it.
type alarmProgress map[*method]*atomic.Pointer[statetype.Effect]

func newAlarmProgress(alarms []*CommandOf[struct{}, struct{}]) alarmProgress {
	p := alarmProgress{}
	for _, command := range alarms {
		p[command.method] = new(atomic.Pointer[statetype.Effect])
	}
	return p
}
