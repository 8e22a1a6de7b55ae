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

// unfedLog locates an event [Log] in the state that no [Feed] consumes. The leader enforces its size limit by proposing
// a command that drops old events.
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

// addUnfedLogs registers a leader task to trim each event [Log] that no [Feed] consumes and trims. It runs once, when
// the application's first state machine is created.
func (r *registry) addUnfedLogs() {
	state := r.state.zero()
	r.logs = logsOf(r.state.goType, unfedLog{})
	if len(r.logs) > 0 && len(r.feeds) > 0 {
		// Fully initialize the state, because the user callbacks below may read fields that [Rebuild] computes.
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
		// Wait if there are no events to drop, or if a member's release lacks the trim command. Upgrading that member
		// changes the configuration, which reruns this function.
		if err != nil || !due || a.conf.Load().checkLevel(levelControl) != nil {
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

// trimUnfed applies the command that drops old events from the [Log] at the given field path. The command is meant for
// Logs that no [Feed] consumes. Apply it even if this program has such a Feed, or the replicas would diverge.
func (m *store) trimUnfed(path string) {
	for _, u := range m.app.logs {
		if u.path == path {
			l := u.in(m.state)
			ended, _ := l.needsCleaning(nil)
			receipt{Ended: ended}.apply(l)
		}
	}
}
