package typed

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/typed/internal/statetype"
	"github.com/jraft-go/jraft/typed/internal/store"
	"github.com/jraft-go/jraft/typed/internal/wire"
	"github.com/jraft-go/jraft/typed/internal/worker"
)

// The leader enforces the size limit of a [Log] that no [Feed] consumes, by proposing a command that drops old events.

// addUnfedLogs registers a leader task to trim each event [Log] that no [Feed] consumes and trims. It runs once, when
// the application's first state machine is created.
func (r *registry) addUnfedLogs() {
	state := r.state.Zero()
	r.logs = r.state.Logs()
	if len(r.logs) > 0 && len(r.feeds) > 0 {
		// Fully initialize the state, because the user callbacks below may read fields that [Rebuild] computes.
		state = r.state.Empty()
	}
	for _, u := range r.logs {
		if !slices.ContainsFunc(r.feeds, func(f *feed) bool { return f.log(state) == u.In(state) }) {
			begin := func(a *actor, w *task) worker.Step { return a.trimStep(w, u) }
			r.duties = append(r.duties, duty{fmt.Sprintf("the trimming of the Log %q", u.Path), warnDelivery, begin})
		}
	}
}

func (a *actor) trimStep(w *task, u statetype.LogField) worker.Step {
	return func(ctx context.Context) (time.Duration, error) {
		var due bool
		err := a.store.View(func(v store.View) { _, due = u.In(v.State).NeedsCleaning(nil) })
		if err != nil || !due {
			w.CaughtUp()
			return worker.UntilChange, err
		}
		done, err := w.member.Pace(ctx)
		if err != nil {
			return 0, err
		}
		defer done()
		trim := wire.Envelope{Name: []byte(wire.TrimName), Arg: []byte(u.Path)}
		_, err = w.member.Node().Apply(ctx, trim.Encode(), node.ExpectTerm(w.term))
		return 0, err
	}
}

// trimUnfed applies the command that drops old events from the [Log] at the given field path. The command is meant for
// Logs that no [Feed] consumes. Apply it even if this program has such a Feed, or the replicas would diverge.
func (r *registry) trimUnfed(state any, path string) {
	for _, u := range r.logs {
		if u.Path == path {
			l := u.In(state)
			ended, _ := l.NeedsCleaning(nil)
			receipt{Ended: ended}.apply(l)
		}
	}
}
