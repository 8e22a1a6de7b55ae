package typed

import (
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// savepoint undoes one command. It treats the fields of a state in three ways:
//
//   - The state's own struct is copied. That covers numbers, strings and times, a Map or Log that the command assigns
//     as a whole, and the events of a Log, which are only ever appended.
//   - A journal records the entries of the Maps that the command changes.
//   - A field tagged "small" is replaced by a deep copy before the command runs, and a rollback puts the original back.
//     So a dry run, which only one member does, leaves no trace, not even in slice capacities or pointer identity.
//
// The caller holds the machine's lock for writing from begin to commit or rollBack.
type savepoint struct {
	plan *rollbackPlan
	// state is the struct that the command changes. It is the zero Value while no command runs.
	state reflect.Value
	// before is a shallow copy of the state struct, taken before the command runs. Its memory is reused for the next
	// command.
	before  reflect.Value
	journal btree.Journal

	// grown is a field that is tagged "small", but whose last copy was larger than maxSmallBytes. It is nil if there is
	// none.
	grown atomic.Pointer[smallField]
}

// maxSmallBytes is the size of a small field above which node.Node.Health warns. Copying that much takes about as long
// as a write to a fast disk.
const maxSmallBytes = 1 << 20

// begin must be called before the command. It panics if a small field can't be copied, and rollBack then still works.
func (s *savepoint) begin(plan *rollbackPlan, state any) {
	s.plan, s.state = plan, reflect.ValueOf(state).Elem()
	if !s.before.IsValid() {
		s.before = reflect.New(s.state.Type()).Elem()
	}
	s.before.Set(s.state)
	for _, at := range plan.tables {
		pack.TableIn(at.in(s.state)).Track(&s.journal)
	}
	var grown *smallField
	for _, f := range plan.small {
		var c copying
		if f.copier.detach(&c, f.at.in(s.state)); c.bytes > maxSmallBytes {
			grown = f
		}
	}
	s.grown.Store(grown)
}

// commit keeps the command's changes.
func (s *savepoint) commit() {
	s.journal.Keep()
	s.end()
}

// rollBack discards the command's changes.
func (s *savepoint) rollBack() {
	s.journal.Undo()
	for _, at := range s.plan.logs {
		logIn(at.in(s.before)).reserveFor(logIn(at.in(s.state)))
	}
	s.state.Set(s.before)
	s.end()
}

func (s *savepoint) end() {
	s.before.SetZero() // otherwise the copy would keep the replaced values alive
	s.state = reflect.Value{}
}

// logIn returns the content of a [Log], which is addressable.
func logIn(v reflect.Value) *eventLog { return (*eventLog)(v.Field(0).Addr().UnsafePointer()) }

// reserveFor grows the capacity of l by the number of events that a command has appended to changed. changed is the
// copy of l that is about to be discarded. Without this, once l's array is full, every trial and every failed command
// would copy all events to a larger array.
func (l *eventLog) reserveFor(changed *eventLog) {
	if changed.count() > l.count() {
		l.events = slices.Grow(l.events, min(int(changed.count()-l.count()), len(changed.events)))
	}
}
