package typed

import (
	"reflect"
	"slices"
	"sync/atomic"

	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// savepoint saves the state before a command, so that the command can be rolled back. It does so in three ways:
//
//   - It makes a shallow copy of the state struct. Restoring that copy undoes assignments to fields, and appends to a
//     [Log].
//   - A journal records the entries of the Maps that the command changes.
//   - The command works on a deep copy of each field with the tag `codec:",small"`, and a rollback puts the original
//     back. Even slice capacities and pointers are then unchanged, so a member that runs a trial can't diverge.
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

// maxSmallBytes is the size above which node.Node.Health warns about a field with the tag `codec:",small"`. Such a
// field is copied before each command, and copying this much takes about as long as a write to a fast disk.
const maxSmallBytes = 1 << 20

// begin saves the state before a command runs. It panics if a field with the tag `codec:",small"` can't be deep-copied.
// It is safe to call rollBack after such a panic.
func (s *savepoint) begin(plan *rollbackPlan, state any) {
	s.enclose(plan, state)
	for _, at := range plan.tables {
		pack.TableIn(at.in(s.state)).Track(&s.journal)
	}
	var grown *smallField
	for _, f := range plan.small {
		var c copying
		f.copier.detach(&c, f.at.in(s.state))
		if c.bytes > maxSmallBytes {
			grown = f
		}
	}
	s.grown.Store(grown)
}

// enclose saves the state before several commands. Each of them must have a savepoint of its own, and end that with
// commitInto or rollBack.
func (s *savepoint) enclose(plan *rollbackPlan, state any) {
	s.plan, s.state = plan, reflect.ValueOf(state).Elem()
	if !s.before.IsValid() {
		s.before = reflect.New(s.state.Type()).Elem()
	}
	s.before.Set(s.state)
}

// commitInto keeps the command's changes until the enclosing savepoint is rolled back.
func (s *savepoint) commitInto(outer *savepoint) {
	s.journal.KeepIn(&outer.journal)
	s.end()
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
	// Clear the saved copy of the state, so that the values that the command has replaced can be garbage collected.
	s.before.SetZero()
	s.state = reflect.Value{}
}

// logIn returns the eventLog inside v, which must be an addressable [Log].
func logIn(v reflect.Value) *eventLog { return (*eventLog)(v.Field(0).Addr().UnsafePointer()) }

// reserveFor grows l's capacity by the number of events that a rolled-back command had appended. The argument is the
// log before the rollback. Without the spare capacity, each such command could reallocate the whole array, only to
// discard it.
func (l *eventLog) reserveFor(changed *eventLog) {
	if changed.count() > l.count() {
		l.events = slices.Grow(l.events, min(int(changed.count()-l.count()), len(changed.events)))
	}
}
