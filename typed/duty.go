package typed

import (
	"context"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/worker"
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
	begin func(a *actor, w *task) worker.Step
}

// task runs a duty during one term of this member's leadership.
type task struct {
	*worker.Worker
	duty
	member *attached
	term   raft.Term
}

// newTask returns a task that runs d until ctx ends. It does nothing before it is woken.
func (a *actor) newTask(ctx context.Context, d duty, term raft.Term) *task {
	w := &task{duty: d, member: a.member, term: term}
	w.Worker = worker.New(ctx, a.member, d.name, a.unlessHeld(w, d.begin(a, w)))
	return w
}

// apply proposes a command for the background task w, and waits until it is applied. The command is rejected if the
// term has changed since w started.
func apply[A any](ctx context.Context, w *task, c *CommandOf[A, struct{}], arg A) error {
	done, err := w.member.Pace(ctx)
	if err != nil {
		return err
	}
	defer done()
	_, err = c.Do(ctx, w.member.Node(), arg, ExpectTerm(w.term))
	return err
}
