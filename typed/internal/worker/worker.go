// Package worker runs a background task of the leader: it repeats a step, backs off after errors, and reports overdue
// work. An idle worker has no goroutine. The package knows nothing of the state.
package worker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/callerr"
	"github.com/jraft-go/jraft/raft"
)

// Step does the work that is due, if any. It returns the time until more work is due, assuming that the state does not
// change. A step that fails is retried with backoff.
type Step func(ctx context.Context) (idle time.Duration, err error)

const (
	// UntilChange is the idle time that a worker's step function returns if no work is scheduled. The worker then
	// sleeps until the state changes.
	UntilChange = time.Duration(1<<63 - 1)
	// Settle is the minimum time that an idle worker waits before it checks the state for work again. In a busy group,
	// the worker would otherwise check after every batch of commands.
	Settle = 10 * time.Millisecond
	// The pause after an error doubles from firstBackoff to maxBackoff.
	firstBackoff, maxBackoff = 50 * time.Millisecond, 15 * time.Second
	// Tolerated is how long a background task may be overdue before node.Node.Health warns.
	Tolerated = time.Minute
)

// Member is the Raft member for which a [Worker] runs.
type Member interface {
	// Go runs f in a goroutine, unless the member has stopped.
	Go(f func())
	// Logger returns the member's logger.
	Logger() *slog.Logger
}

// Worker runs one of the leader's background tasks for one term.
type Worker struct {
	member Member
	// ctx is canceled when this member stops being the leader.
	ctx  context.Context
	name string
	step Step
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

// New returns a worker that calls step after each [Worker.Wake], and whenever work is due, until ctx ends. The name
// identifies the task in logs and warnings.
func New(ctx context.Context, member Member, name string, step Step) *Worker {
	w := &Worker{member: member, ctx: ctx, name: name, step: step, rest: Settle}
	context.AfterFunc(ctx, w.stop)
	return w
}

// SetRest replaces [Settle] for this worker. Only its step may call it.
func (w *Worker) SetRest(rest time.Duration) { w.rest = rest }

// Wake makes the worker check the state, and starts its goroutine if necessary.
func (w *Worker) Wake() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changed = true
	if !w.running && w.ctx.Err() == nil {
		w.running = true
		w.member.Go(w.run)
	}
}

func (w *Worker) run() {
	for backoff := firstBackoff; w.ctx.Err() == nil; {
		w.mu.Lock()
		w.changed = false
		w.mu.Unlock()
		var idle time.Duration
		err := w.Guard(func() (err error) {
			idle, err = w.step(w.ctx)
			return err
		})
		w.note(err)
		if err != nil {
			Sleep(w.ctx, backoff)
			backoff = min(2*backoff, maxBackoff)
			continue
		}
		backoff = firstBackoff
		Sleep(w.ctx, min(idle, w.rest))
		if idle > w.rest && w.retire(idle) {
			return
		}
	}
}

// Guard turns a panic of the user's function into an error, so that one group can't crash the process.
func (w *Worker) Guard(f func() error) (err error) {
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
func (w *Worker) retire(idle time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed {
		return false
	}
	w.running = false
	if w.timer != nil {
		w.timer.Stop()
	}
	if idle != UntilChange && w.ctx.Err() == nil {
		w.timer = time.AfterFunc(idle-w.rest, w.Wake)
	}
	return true
}

// stop cancels the worker's scheduled wake-up. It is called when this member stops being the leader.
func (w *Worker) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
	}
}

// Behind records how long the worker's task has been overdue, and a description of the overdue work for the health
// warning.
func (w *Worker) Behind(by time.Duration, backlog string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog, w.since = backlog, time.Now().Add(-by)
}

// CaughtUp records that the worker has no overdue work, which clears its health warning.
func (w *Worker) CaughtUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog, w.since = "", time.Time{}
}

// note records the result of the worker's latest attempt, and logs failures at a limited rate.
func (w *Worker) note(err error) {
	w.mu.Lock()
	w.lastErr = err
	if err != nil && w.since.IsZero() {
		w.backlog, w.since = "it keeps failing", time.Now()
	}
	log := err != nil && w.ctx.Err() == nil && time.Since(w.loggedAt) >= Tolerated
	if log {
		w.loggedAt = time.Now()
	}
	w.mu.Unlock()
	if log {
		w.member.Logger().Warn("typed: "+w.name+" has failed, and is tried again", "error", err)
	}
}

// Trouble returns the text of a health warning if the worker's task is overdue, and otherwise "".
func (w *Worker) Trouble() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Warn at once about an error that retries can't fix, such as a command that panics.
	final := errors.Is(w.lastErr, callerr.ErrFinal)
	if w.ctx.Err() != nil || w.since.IsZero() || (time.Since(w.since) < Tolerated && !final) {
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

// Sleep returns after d, or when ctx ends.
func Sleep(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
