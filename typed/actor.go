package typed

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/node"
	"github.com/jraft-go/jraft/raft"
)

// actor is the part of a machine that does more than it is asked. It is the same for all types of
// states, so that it is compiled once: a state is a *S.
type actor struct {
	app  *registry
	view func(f func(state any)) error // see [machine.view]

	// feeds are those of the application, or copies with other deliveries, see [FeedOf.WithDelivery].
	feeds    []*feed
	readers  []readers // of each feed
	backlogs []backlog // of each feed
	// lacked is nil unless the state has recorded deliveries that this program does not have.
	lacked atomic.Pointer[lackedDeliveries]
	// refusing counts the deletions that wait for the deliveries, see RefuseCommands.
	refusing atomic.Int32

	// conf is never nil.
	conf atomic.Pointer[configurationView]
	// held and restored change only together with the state. The latter is raft.SnapshotMeta.Restored.
	held     atomic.Bool
	restored raft.Index

	background backgroundWork

	member   bridge.Member[*node.Node] // nil in a simulation
	name     func() string             // of the group; nil: its id
	leading  atomic.Pointer[leadership]
	panicked atomic.Pointer[string] // what background work has panicked with
}

func (a *actor) init(app *registry, view func(func(state any)) error) {
	a.app, a.view, a.feeds = app, view, app.feeds
	a.readers, a.backlogs = make([]readers, len(app.feeds)), make([]backlog, len(app.feeds))
	a.conf.Store(&configurationView{})
}

// leadership is the work of one term that the member leads.
type leadership struct {
	end     context.CancelFunc
	workers []*worker // one for each duty
}

func (a *actor) group() string {
	if a.name == nil {
		return string(a.member.Group())
	}
	return a.name()
}

// now returns the time of the group.
func (a *actor) now() time.Time {
	if a.member == nil {
		return time.Now().UTC()
	}
	return a.member.Now()
}

// SetGroupName implements bridge.Named.
func (a *actor) SetGroupName(name func() string) { a.name = name }

// Attach implements bridge.Actor.
func (a *actor) Attach(m bridge.Member[*node.Node]) { a.member = m }

// Lead implements bridge.Actor.
func (a *actor) Lead(term raft.Term) {
	if former := a.leading.Swap(nil); former != nil {
		former.end()
	}
	if term == 0 || len(a.app.duties)+len(a.feeds) == 0 {
		return
	}
	duties := slices.Clone(a.app.duties)
	for _, f := range a.feeds {
		duties = append(duties, f.duties()...)
	}
	ctx, end := context.WithCancel(a.member.Life())
	l := &leadership{end: end}
	for _, d := range duties {
		w := &worker{member: a.member, term: term, ctx: ctx, name: d.name, warning: d.warning, rest: settle}
		w.step = a.unlessHeld(w, d.begin(a, w))
		context.AfterFunc(ctx, w.stop)
		l.workers = append(l.workers, w)
	}
	a.leading.Store(l)
	a.wakeWorkers()
}

// wakeWorkers follows a change of the state.
func (a *actor) wakeWorkers() {
	if l := a.leading.Load(); l != nil {
		for _, w := range l.workers {
			w.wake()
		}
	}
}

// The kinds of warnings, which docs/HEALTH.md explains.
const (
	warnAlarm      = "alarm-late"
	warnDelivery   = "delivery-behind"
	warnBackground = "background-failed"
)

// Warnings implements bridge.Actor.
func (a *actor) Warnings() (all []bridge.Warning) {
	all = a.heldWarning()
	if p := a.panicked.Load(); p != nil {
		all = append(all, bridge.Warning{Kind: warnBackground, Text: fmt.Sprintf("the background work "+
			"of %s has panicked: %.200s; correct the program, and restart it", a.member.Node().Status().ID,
			*p)})
	}
	l := a.leading.Load()
	if l == nil {
		return all
	}
	for _, w := range l.workers {
		if text := w.trouble(); text != "" && w.ctx.Err() == nil {
			all = append(all, bridge.Warning{Kind: w.warning, Text: text})
		}
	}
	return all
}

// These times are in election timeouts. Together they bound for how long a reader waits on a member
// that is cut off.
const (
	// quietTimeouts is how long a reader waits for news before it checks that there can be any.
	quietTimeouts = 3
	// contactTimeouts is how long that check may take: enough for an election, or two.
	contactTimeouts = 5
)

// quiet returns how long a reader may wait for news before it calls [actor.checkContact].
func (a *actor) quiet() time.Duration { return quietTimeouts * a.member.ElectionTimeout() }

// checkContact returns an error unless the member keeps up with its group. It wakes no group.
func (a *actor) checkContact(ctx context.Context) error {
	if s := a.member.Node().Status(); s.Sleeping && s.Applied >= s.Commit {
		return nil
	}
	return a.catchUp(ctx, node.MaxStale(a.quiet()))
}

// catchUp is a read that does not wait for good.
func (a *actor) catchUp(ctx context.Context, opts ...node.ReadOption) error {
	patience := contactTimeouts * a.member.ElectionTimeout()
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_, err := a.member.Node().Read(limited, opts...)
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return &raft.Error{Op: querying.name, Group: a.member.Group(), Outcome: raft.NotAppended,
			Err: fmt.Errorf("%w: this member could not catch up with its group for %v, so it may be "+
				"missing changes; continue on another member", raft.ErrNoLeader, patience)}
	}
	return err
}
