package typed

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// This file runs the leader's background tasks, such as firing timers and sending events to consumers. Pending work is
// part of the replicated state, so a new leader needs no handover. An idle task has no goroutine and sends no messages,
// so its group can quiesce.

// duty describes a background task of the leader: firing a timer ([Alarm]), sending events to a consumer, or dropping
// old events.
type duty struct {
	// name identifies the task in logs and warnings, for example `the alarm "expire"`.
	name string
	// warning is the kind of health warning to raise when the task is overdue.
	warning string
	// begin is called when the member becomes leader. It returns the function that the worker calls repeatedly during
	// that term.
	begin func(a *actor, w *worker) step
}

// step does the work that is due, if any. It returns the time until more work is due, assuming that the state does not
// change. A step that fails is retried with backoff.
type step func(ctx context.Context) (idle time.Duration, err error)

const (
	// untilChange is the idle time that a worker's step function returns if no work is scheduled. The worker then
	// sleeps until the state changes.
	untilChange = time.Duration(1<<63 - 1)
	// settle is the minimum time that an idle worker waits before it checks the state for work again. In a busy group,
	// the worker would otherwise check after every batch of commands.
	settle = 10 * time.Millisecond
	// The pause after an error doubles from firstBackoff to maxBackoff.
	firstBackoff, maxBackoff = 50 * time.Millisecond, 15 * time.Second
	// tolerated is how long a background task may be overdue before node.Node.Health warns.
	tolerated = time.Minute
)

// worker runs one of the leader's background tasks for one term.
type worker struct {
	member *attached
	term   raft.Term
	// ctx is canceled when this member stops being the leader.
	ctx     context.Context
	name    string
	warning string
	step    step
	// rest is the minimum time before a state change makes an idle worker look for work again. Only w.step modifies it.
	rest time.Duration

	mu      sync.Mutex
	running bool
	// changed is true if the state may have changed since the worker last began to check it for work.
	changed bool
	timer   *time.Timer // wakes the worker; nil until it is first needed
	// backlog describes the worker's overdue work, for the health warning.
	backlog string
	// since is when the worker fell behind with its work. It is zero while the worker keeps up.
	since    time.Time
	lastErr  error
	loggedAt time.Time
}

// wake makes the worker check the state, and starts its goroutine if necessary.
func (w *worker) wake() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changed = true
	if !w.running && w.ctx.Err() == nil {
		w.running = true
		w.member.Go(w.run)
	}
}

func (w *worker) run() {
	for backoff := firstBackoff; w.ctx.Err() == nil; {
		w.mu.Lock()
		w.changed = false
		w.mu.Unlock()
		var idle time.Duration
		err := w.guard(func() (err error) {
			idle, err = w.step(w.ctx)
			return err
		})
		w.note(err)
		if err != nil {
			sleep(w.ctx, backoff)
			backoff = min(2*backoff, maxBackoff)
			continue
		}
		backoff = firstBackoff
		sleep(w.ctx, min(idle, w.rest))
		if idle > w.rest && w.retire(idle) {
			return
		}
	}
}

// guard turns a panic of the user's function into an error, so that one group can't crash the process.
func (w *worker) guard(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("it has panicked: %v", p)
			w.member.Logger().Error("typed: "+w.name+" has panicked, and is tried again; correct the "+
				"program", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
		}
	}()
	return f()
}

// retire reports whether the worker's goroutine may exit. It returns false if the state has changed since the worker
// last checked for work. Otherwise it sets a timer that restarts the goroutine when more work is due.
func (w *worker) retire(idle time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed {
		return false
	}
	w.running = false
	if w.timer != nil {
		w.timer.Stop()
	}
	if idle != untilChange && w.ctx.Err() == nil {
		w.timer = time.AfterFunc(idle-w.rest, w.wake)
	}
	return true
}

// stop cancels the worker's scheduled wake-up. It is called when this member stops being the leader.
func (w *worker) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
	}
}

// behind records how long the worker's task has been overdue, and a description of the overdue work for the health
// warning.
func (w *worker) behind(by time.Duration, backlog string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog, w.since = backlog, time.Now().Add(-by)
}

// caughtUp records that the worker has no overdue work, which clears its health warning.
func (w *worker) caughtUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog, w.since = "", time.Time{}
}

// note records the result of the worker's latest attempt, and logs failures at a limited rate.
func (w *worker) note(err error) {
	w.mu.Lock()
	w.lastErr = err
	if err != nil && w.since.IsZero() {
		w.backlog, w.since = "it keeps failing", time.Now()
	}
	log := err != nil && w.ctx.Err() == nil && time.Since(w.loggedAt) >= tolerated
	if log {
		w.loggedAt = time.Now()
	}
	w.mu.Unlock()
	if log {
		w.member.Logger().Warn("typed: "+w.name+" has failed, and is tried again", "error", err)
	}
}

// trouble returns the text of a health warning if the worker's task is overdue, and otherwise "".
func (w *worker) trouble() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Warn at once about an error that retries can't fix, such as a command that panics.
	final := errors.Is(w.lastErr, bridge.ErrFinal)
	if w.since.IsZero() || (time.Since(w.since) < tolerated && !final) {
		return ""
	}
	backlog := w.backlog
	// If the group rejects the task's command, name that as the cause of the delay. The default text would mislead the
	// operator.
	if errors.Is(w.lastErr, raft.ErrVersion) {
		backlog = "the group does not accept its command yet; finish the upgrade"
	} else if final {
		backlog = "its command is refused; correct the program, and give the corrected alarm the next typed.Since, so " +
			"that it rings only when all members are upgraded"
	}
	text := fmt.Sprintf("%s is behind: %s", w.name, backlog)
	if w.lastErr != nil {
		text += fmt.Sprintf("; the last attempt: %v", w.lastErr)
	}
	return text
}

// apply proposes a command for the background task w, and waits until it is applied. The command is rejected if the
// term has changed since w started.
func apply[A any](ctx context.Context, w *worker, c *CommandOf[A, struct{}], arg A) error {
	done, err := w.member.Pace(ctx)
	if err != nil {
		return err
	}
	defer done()
	_, err = c.Do(ctx, w.member.Node(), arg, ExpectTerm(w.term))
	return err
}

// sleep returns after d, or when ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
