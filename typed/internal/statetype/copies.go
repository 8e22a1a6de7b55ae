package statetype

import (
	"reflect"

	"github.com/jraft-go/jraft/typed/internal/btree"
	"github.com/jraft-go/jraft/typed/internal/pack"
)

// This file copies a state for typed.Isolated. That option excludes typed.NoRollback, so the rollback plan lists every field
// that an assignment does not copy.

// Copy is a state that no command changes. Its time and memory don't grow with the Maps and the Logs.
type Copy struct {
	plan  *rollbackPlan
	state reflect.Value
}

// Copy copies all but the Maps of a state; call [Copy.PinMaps] before the state changes. Like [Savepoint.Begin], Copy
// panics if a small field can't be copied.
//
// An atomic command leaves the old values of small fields alone, but they can't be shared: an entry from before the group
// was atomic changes them in place.
func (t *Type) Copy(state any) Copy {
	c := Copy{&t.rollback, shallowCopy(reflect.ValueOf(state).Elem())}
	c.detachSmallFields(c.state)
	for _, at := range c.plan.logs {
		logIn(at.in(c.state)).Detach()
	}
	return c
}

// PinMaps completes the copy, which is then valid until the pin is released.
func (c Copy) PinMaps(pin *btree.Pin) {
	for _, at := range c.plan.tables {
		pack.TableIn(at.in(c.state)).Pin(pin)
	}
}

// ForQuery returns a read-only state whose Maps report to s.
func (c Copy) ForQuery(s pack.Supervisor) any {
	state := shallowCopy(c.state)
	for _, at := range c.plan.tables {
		pack.TableIn(at.in(state)).Supervise(s)
	}
	return state.Addr().Interface()
}

// ForPrefetch returns a throwaway state that a command may change. Its Maps report to s, and its Logs have no events.
func (c Copy) ForPrefetch(s pack.Supervisor) any {
	state := shallowCopy(c.state)
	c.detachSmallFields(state)
	for _, at := range c.plan.logs {
		logIn(at.in(state)).DropAll()
	}
	for _, at := range c.plan.tables {
		table := pack.TableIn(at.in(state))
		*table = table.Clone(nil)
		table.Supervise(s)
	}
	return state.Addr().Interface()
}

func (c Copy) detachSmallFields(state reflect.Value) {
	for _, f := range c.plan.small {
		f.copier.detach(new(copying), f.at.in(state))
	}
}

func shallowCopy(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}
