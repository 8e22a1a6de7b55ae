package typed

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"github.com/jraft-go/jraft/node"
)

// Background registers a function that runs alongside every member of the application, leader or not. In a cluster, it
// runs once for each replica. Use it for work that neither an [Alarm] nor a [Feed] can do, such as filling a cache.
// Call Background before the first member starts.
//
// Once the member has started, f is called in its own goroutine with the group's name. Stopping the member cancels the
// context, and waits for f to return. If f panics, the panic is logged, and f is not called again.
//
// An operator can import or restore a backup "on hold", and f does not run while the group is on hold. The context is
// canceled before such a backup is loaded, and f is called again after [Release].
func Background[S any](app *App[S], f func(ctx context.Context, group string, n *node.Node)) {
	if err := app.registry.add(func() { app.registry.background = append(app.registry.background, f) }); err != nil {
		panic(fmt.Sprintf("typed.Background: %v", err))
	}
}

// backgroundWork tracks the goroutines that run the [Background] functions on one member.
type backgroundWork struct {
	mu        sync.Mutex
	started   bool
	suspended bool
	// cancel cancels the context of the [Background] functions. It is nil while they don't run.
	cancel context.CancelFunc
	// calls tracks the most recent goroutine of each [Background] function. It is nil until those functions are first
	// started.
	calls []*backgroundCall
}

type backgroundCall struct {
	done chan struct{}
	// returned is true if the user's [Background] function has returned normally, and false if it has ever panicked.
	// Read it only after the done channel is closed.
	returned bool
}

// startBackground starts the [Background] functions, unless they are suspended.
func (a *actor) startBackground() {
	a.background.mu.Lock()
	defer a.background.mu.Unlock()
	// A state machine that has applied no command may be started again. The earlier member's goroutines have ended.
	if a.background.started {
		a.background.cancel, a.background.calls = nil, nil
	}
	a.background.started = true
	a.runBackground()
}

// resumeBackground lets the [Background] functions run again after they were suspended. It does not wait for them to
// start.
func (a *actor) resumeBackground() {
	a.background.mu.Lock()
	defer a.background.mu.Unlock()
	a.background.suspended = false
	a.runBackground()
}

// suspendBackground cancels the [Background] functions, and waits for them to return. The wait blocks commands, so it
// has a timeout, in case a function is itself waiting for a command.
func (a *actor) suspendBackground() {
	b := &a.background
	b.mu.Lock()
	cancel, calls := b.cancel, b.calls
	b.suspended, b.cancel = true, nil
	b.mu.Unlock()
	if cancel == nil {
		return
	}
	cancel()
	limit := time.After(sendGrace)
	for _, call := range calls {
		select {
		case <-call.done:
		case <-limit:
			a.member.Logger().Error("typed: background work ignores the cancellation of its context, and is left running " +
				"although the group is held; correct the program")
			return
		}
	}
}

// runBackground starts the background work if the member has started and the work is not suspended. The caller holds
// a.background.mu.
func (a *actor) runBackground() {
	b := &a.background
	if !b.started || b.suspended || b.cancel != nil || len(a.app.background) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(a.member.Life())
	former := b.calls
	b.cancel, b.calls = cancel, nil
	for i, f := range a.app.background {
		call := &backgroundCall{done: make(chan struct{})}
		b.calls = append(b.calls, call)
		a.member.Go(func() {
			defer close(call.done)
			if former != nil {
				<-former[i].done
				if !former[i].returned {
					return
				}
			}
			defer a.recoverBackground()
			f(ctx, a.group(), a.member.Node())
			call.returned = true
		})
	}
}

func (a *actor) recoverBackground() {
	if p := recover(); p != nil {
		a.panicked.Store(new(fmt.Sprint(p)))
		a.member.Logger().Error("typed: background work has panicked, and has ended; correct the program",
			"panic", fmt.Sprint(p), "stack", string(debug.Stack()))
	}
}
