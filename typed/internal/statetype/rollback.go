package statetype

import (
	"reflect"
	"sync/atomic"

	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// Savepoint saves the state before a command, so that the command can be rolled back. It does so in three ways:
//
//   - It makes a shallow copy of the state struct. Restoring that copy undoes assignments to fields, and appends to a
//     typed.Log.
//   - A journal records the entries of the Maps that the command changes.
//   - The command works on a deep copy of each field with the tag `codec:",small"`, and a rollback puts the original
//     back. Even slice capacities and pointers are then unchanged, so a member that runs a trial can't diverge.
//
// The caller holds the state's lock for writing from Begin to Commit or RollBack.
type Savepoint struct {
	plan *rollbackPlan
	// state is the struct that the command changes. It is the zero Value while no command runs.
	state reflect.Value
	// before is a shallow copy of the state struct, taken before the command runs. Its memory is reused for the next
	// command.
	before  reflect.Value
	journal btree.Journal
	// overtaken says for each of plan.logs whether a copy had appended to the Log's array before the command.
	overtaken []bool

	// grown is a field that is tagged "small", but whose last copy was larger than MaxSmallBytes. It is nil if there is
	// none.
	grown atomic.Pointer[smallField]
}

// MaxSmallBytes is the size above which node.Node.Health warns about a field with the tag `codec:",small"`. Such a
// field is copied before each command, and copying this much takes about as long as a write to a fast disk.
const MaxSmallBytes = 1 << 20

// Begin saves the state before a command runs. It panics if a field with the tag `codec:",small"` can't be deep-copied.
// It is safe to call RollBack after such a panic.
func (s *Savepoint) Begin(t *Type, state any) {
	s.Enclose(t, state)
	for _, at := range s.plan.tables {
		pack.TableIn(at.in(s.state)).Track(&s.journal)
	}
	var grown *smallField
	for _, f := range s.plan.small {
		var c copying
		f.copier.detach(&c, f.at.in(s.state))
		if c.bytes > MaxSmallBytes {
			grown = f
		}
	}
	s.grown.Store(grown)
}

// Enclose saves the state before several commands. Each of them must have a savepoint of its own, and end that with
// CommitInto or RollBack.
func (s *Savepoint) Enclose(t *Type, state any) {
	s.plan, s.state = &t.rollback, reflect.ValueOf(state).Elem()
	if !s.before.IsValid() {
		s.before = reflect.New(s.state.Type()).Elem()
	}
	s.before.Set(s.state)
	s.overtaken = s.overtaken[:0]
	for _, at := range s.plan.logs {
		s.overtaken = append(s.overtaken, logIn(at.in(s.state)).IsOvertaken())
	}
}

// CommitInto keeps the command's changes until the enclosing savepoint is rolled back.
func (s *Savepoint) CommitInto(outer *Savepoint) {
	s.journal.KeepIn(&outer.journal)
	s.end()
}

// Commit keeps the command's changes.
func (s *Savepoint) Commit() {
	s.journal.Keep()
	s.end()
}

// RollBack discards the command's changes.
func (s *Savepoint) RollBack() {
	s.journal.Undo()
	for i, at := range s.plan.logs {
		l := logIn(at.in(s.before))
		if !s.overtaken[i] {
			// Otherwise the next command would mistake the undone events for those of a copy, and copy the whole Log.
			l.DiscardAppended()
		}
		l.ReserveFor(logIn(at.in(s.state)))
	}
	s.state.Set(s.before)
	s.end()
}

func (s *Savepoint) end() {
	// Clear the saved copy of the state, so that the values that the command has replaced can be garbage collected.
	s.before.SetZero()
	s.state = reflect.Value{}
}

// CheckCopies panics if a field tagged "small" holds a value that can't be deep-copied. Such a value would make the
// next command panic, because these fields are copied before each command.
func (s *Savepoint) CheckCopies() {
	for _, f := range s.plan.small {
		if f.copier.mayFail() {
			f.copier.detach(new(copying), f.at.in(s.state))
		}
	}
}

// CheckZones panics if the command has left a new time in a zone outside a Map. A member that restores a snapshot would have
// that time in another zone, and so get other results from calendar arithmetic. Times from earlier commands are spared,
// because those would make every command fail. For localTimes, see [Type.SetLocalTimes].
func (s *Savepoint) CheckZones(t *Type, localTimes bool) {
	if t.savesItself {
		return
	}
	if field := t.packed.NewZonedTime(s.state.Addr().Interface(), s.before.Addr().Interface(), localTimes); field != "" {
		panic(pack.Misuse("typed: " + field + " would be a time in a zone, which a restart loses, so that members would differ: " +
			"store its UTC(), and the name of the zone if you need it"))
	}
}

// Oversized returns the name of a field whose last copy was larger than [MaxSmallBytes], or "". Any goroutine may call it.
func (s *Savepoint) Oversized() string {
	if f := s.grown.Load(); f != nil {
		return f.path
	}
	return ""
}
