package typed

import (
	"fmt"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/typed/internal/statetype"
)

// Atomic is an option of [New] that makes commands all-or-nothing: if a command returns an error, its changes are
// rolled back. [Isolated] includes it.
//
// Atomic also guards against panics. The leader runs each command on trial before it appends it, on exactly the state,
// index and time with which the command will be applied. If the command panics, the caller gets an error with the outcome
// raft.NotAppended, the leader logs the stack, and the group keeps running.
//
// Numbers, strings, times, a [Map], a [Log], and arrays and structs of those are rolled back at a cost that does not
// grow with the state. [New] panics for any other field, such as a Go map, a slice or a pointer, unless the field has
// the tag `codec:",small"`. Such a field is copied before each command. The values of a Map may contain anything.
//
// A running service can add the option in a rolling upgrade. Rollback begins once all members have the option. Earlier
// entries keep their effect when they are replayed.
func Atomic() Option {
	return Option{"Atomic", []usage{forNew}, func(o *options) error {
		o.atomic = true
		return nil
	}}
}

// These are the health warnings about [Atomic]. See docs/TYPED.md.
const (
	warnNotAtomic = "not-atomic"
	warnNotSmall  = "not-small"
)

func (r *runner) atomicWarnings() (all []bridge.Warning) {
	if lacking := r.gate.Group().NotAtomic; lacking != nil {
		all = append(all, bridge.Warning{Kind: warnNotAtomic, Text: fmt.Sprintf("failed commands are not rolled back, "+
			"because the program of %v lacks typed.Atomic; finish the upgrade, or remove members that are gone", lacking)})
	}
	if field := r.savepoint.Oversized(); field != "" && r.app.atomic {
		all = append(all, bridge.Warning{Kind: warnNotSmall, Text: fmt.Sprintf("%s has grown beyond %d MiB, and each "+
			"command copies it; move the data into a typed.Map", field, statetype.MaxSmallBytes>>20)})
	}
	return all
}
