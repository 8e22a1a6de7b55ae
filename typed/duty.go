package typed

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// Alarms and deliveries are duties: work that the leader does for the state. The remaining work is recorded in the
// state, so a new leader needs no handover. A duty has a goroutine only while there is work, and sends nothing
// otherwise, so its group can quiesce.

// duty is one alarm or delivery of an application.
type duty struct {
	name    string // for messages, such as `the alarm "expire"`
	warning string // the kind of warning to raise when the duty is behind
	// begin returns the step function for one term of leadership.
	begin func(a *actor, w *worker) step
}

// step does the work that is due, if any. It returns the time until more work is due, assuming that the state does not
// change. A step that fails is retried with backoff.
type step func(ctx context.Context) (idle time.Duration, err error)

const (
	// untilChange is the idle time that a worker's step function returns if no work is scheduled. The worker then
	// sleeps until the state changes.
	untilChange = time.Duration(1<<63 - 1)
	// settle is the minimum time between two checks that find no work. It limits a busy group to a hundred checks a
	// second, instead of a check after each batch of commands.
	settle = 10 * time.Millisecond
	// The pause after an error doubles from firstBackoff to maxBackoff.
	firstBackoff, maxBackoff = 50 * time.Millisecond, 15 * time.Second
	// tolerated is how far a duty may be behind before node.Node.Health warns.
	tolerated = time.Minute
)

// worker runs one task of the leader, such as an alarm or the delivery of a feed's events, during one term.
type worker struct {
	member  bridge.Member[*node.Node]
	term    raft.Term
	ctx     context.Context // ends with the term
	name    string
	warning string
	step    step
	// rest is the minimum pause after a call of step that found no work. Only the step function modifies it.
	rest time.Duration

	mu       sync.Mutex
	running  bool
	changed  bool        // the state has changed since the last step began
	timer    *time.Timer // wakes the worker; nil until it is first needed
	backlog  string      // describes the overdue work
	since    time.Time   // when the duty fell behind; zero if it isn't
	lastErr  error
	loggedAt time.Time
}

// wake makes the worker check the state, and starts its goroutine if necessary.
func (w *worker) wake() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed = true; !w.running && w.ctx.Err() == nil {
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
		if w.note(err); err != nil {
			sleep(w.ctx, backoff)
			backoff = min(2*backoff, maxBackoff)
			continue
		}
		backoff = firstBackoff
		if sleep(w.ctx, min(idle, w.rest)); idle > w.rest && w.retire(idle) {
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

// retire reports whether the goroutine may exit, because the state has not changed since the last step. If so, it sets
// the timer for the next step.
func (w *worker) retire(idle time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.changed {
		return false
	}
	if w.running = false; w.timer != nil {
		w.timer.Stop()
	}
	if idle != untilChange && w.ctx.Err() == nil {
		w.timer = time.AfterFunc(idle-w.rest, w.wake)
	}
	return true
}

// stop stops the timer. It is called when the worker's context ends.
func (w *worker) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer != nil {
		w.timer.Stop()
	}
}

// behind records how long the duty has been behind, and a description of the overdue work.
func (w *worker) behind(by time.Duration, backlog string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog, w.since = backlog, time.Now().Add(-by)
}

// caughtUp records that the duty has no overdue work.
func (w *worker) caughtUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog, w.since = "", time.Time{}
}

// note stores the result of a step, and logs failures at a limited rate.
func (w *worker) note(err error) {
	w.mu.Lock()
	if w.lastErr = err; err != nil && w.since.IsZero() {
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

// trouble returns the text of a warning if the duty is behind, and otherwise "".
func (w *worker) trouble() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	final := errors.Is(w.lastErr, bridge.ErrFinal) // waiting can't fix a panic, so warn at once
	if w.since.IsZero() || time.Since(w.since) < tolerated && !final {
		return ""
	}
	backlog := w.backlog
	// If the group rejects the worker's command, say so in the warning. The usual text in w.backlog would mislead,
	// because it assumes that the command is accepted.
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

// apply proposes a command for an alarm or a feed, and waits until it is applied. The command is rejected if the term
// is no longer the worker's.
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
