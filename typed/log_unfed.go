package typed

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/jraft-go/jraft/node"
)

// unfedLog locates a [Log] field of the state that has no [Feed]. The leader still keeps such a Log within its size
// limit, by proposing a built-in command that drops old events.
type unfedLog struct {
	// path identifies the Log field, such as "Orders.Events". It uses the fields' encoded names instead of their Go
	// names, so it is the same in every release of the application.
	path  string
	index []int
}

// anyLog is a *Log of any type.
type anyLog interface{ untyped() *eventLog }

func (l *Log[T]) untyped() *eventLog { return &l.events }

func (u unfedLog) in(state any) *eventLog {
	return fieldOf(state, u.index).Addr().Interface().(anyLog).untyped()
}

// logsOf returns the locations of the exported [Log] fields of t, including those in nested structs.
func logsOf(t reflect.Type, at unfedLog) (all []unfedLog) {
	if t.Kind() != reflect.Struct {
		return nil
	}
	if t.NumField() == 1 && t.Field(0).Type == reflect.TypeFor[eventLog]() {
		return []unfedLog{at}
	}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("codec"), ",")
		if !f.IsExported() || name == "-" {
			continue
		}
		inner := unfedLog{at.path, slices.Concat(at.index, f.Index)}
		if !f.Anonymous || name != "" {
			inner.path = strings.TrimPrefix(at.path+"."+cmp.Or(name, f.Name), ".")
		}
		all = append(all, logsOf(f.Type, inner)...)
	}
	return all
}

// addUnfedLogs registers a leader task that drops old events for each [Log] without a [Feed]. A Feed brings its own
// such task. addUnfedLogs is called once, when the application's first state machine is created.
func (r *registry) addUnfedLogs() {
	state := r.state.zero()
	r.logs = logsOf(r.state.goType, unfedLog{})
	if len(r.logs) > 0 && len(r.feeds) > 0 {
		// Use a fully initialized state. The user's function that returns a feed's Log may read fields that [Rebuild]
		// computes.
		state = r.state.empty()
	}
	for _, u := range r.logs {
		if !slices.ContainsFunc(r.feeds, func(f *feed) bool { return f.log(state) == u.in(state) }) {
			r.duties = append(r.duties, duty{fmt.Sprintf("the trimming of the Log %q", u.path), warnDelivery, u.begin})
		}
	}
}

func (u unfedLog) begin(a *actor, w *worker) step {
	return func(ctx context.Context) (time.Duration, error) {
		var due bool
		err := a.view(func(s any) { _, due = u.in(s).needsCleaning(nil) })
		// Do nothing if no trimming is due, or if some member is too old to know the trim command. An upgrade changes
		// the configuration, which makes this function run again.
		if err != nil || !due || a.conf.Load().checkUpgraded() != nil {
			w.caughtUp()
			return untilChange, err
		}
		done, err := w.member.Pace(ctx)
		if err != nil {
			return 0, err
		}
		defer done()
		trim := envelope{name: []byte(trimName), arg: []byte(u.path)}
		_, err = w.member.Node().Apply(ctx, trim.append(nil), node.ExpectTerm(w.term))
		return 0, err
	}
}

// trimUnfed applies the built-in command that drops old events from the [Log] at the given field path. The leader
// proposes that command only for a Log without a [Feed]. A member whose release does have a Feed for the Log must still
// apply it, or the states would diverge.
func (m *machine) trimUnfed(path string) {
	for _, u := range m.app.logs {
		if u.path == path {
			l := u.in(m.state)
			ended, _ := l.needsCleaning(nil)
			receipt{Ended: ended}.apply(l)
		}
	}
}
