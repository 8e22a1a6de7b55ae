package typed

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// Atomic is an option of [New] with which a command that fails changes nothing.
//
// If a command returns an error, its changes are rolled back. If it would panic, its caller gets an error with the
// outcome raft.NotAppended, the member logs the stack, and the group goes on. To find that out, the member runs each
// command on trial before it proposes the command, and undoes the changes. The trial sees all commands that completed
// before the call, but not those that are still under way. So a panic that only a concurrent command brings about
// still stops every member; docs/STATE_MACHINES.md lists all such cases.
//
// Numbers, strings, times, a [Map], a [Log], and arrays and structs of those are rolled back at a cost that does not
// grow with the state. [New] panics for any other field, such as a Go map, a slice or a pointer, unless the field has
// the tag `codec:",small"`. Such a field is copied before each command. The values of a Map may contain anything.
//
// A running service can add the option in a rolling upgrade. Its commands are rolled back once all members have the
// option, and earlier entries keep their effect when they are replayed.
func Atomic() Option {
	return Option{"Atomic", []usage{forNew}, func(o *options) error {
		o.atomic = true
		return nil
	}}
}

// atomicMark is a fake command name. A member lists it in the schema that it publishes, to tell the others that its
// program uses [Atomic]. A flag would not work, because release 7 of this library ignores a schema with an unknown
// flag.
const atomicMark = "\xc1atomic"

func (s *schema) isAtomic() bool { return s.outline.Has([]byte(atomicMark)) }

// notAtomicError returns why a program without [Atomic] refuses an atomic command. own is true if that program is the
// leader's.
func notAtomicError(own bool) error {
	err := errors.New("the command is atomic, and the program lacks typed.Atomic")
	if own {
		return fmt.Errorf("%w: %w", raft.ErrVersion, err)
	}
	return err
}

// noteAtomicSupport records the members whose programs lack [Atomic]. As in [machine.Gate], a member that has never
// reported a schema does not count. If such a member counted, a new group could not roll back failed commands until all
// its members had started.
func (m *machine) noteAtomicSupport(c *raft.Configuration) {
	if !m.app.atomic || m.id == "" {
		return
	}
	var lacking []raft.PeerID
	for _, noted := range c.Schemas {
		if s := m.app.schemas.find(noted.Data); s != nil && !s.isAtomic() {
			lacking = append(lacking, noted.Members...)
		}
	}
	if slices.Sort(lacking); lacking == nil {
		m.notAtomic.Store(nil)
	} else {
		m.notAtomic.Store(&lacking)
	}
}

// The kinds of warnings about atomic commands, which docs/FINDINGS.md explains.
const (
	warnNotAtomic = "not-atomic"
	warnNotSmall  = "not-small"
)

// Warnings implements bridge.Actor.
func (m *machine) Warnings() []bridge.Warning {
	all := m.actor.Warnings()
	if lacking := m.notAtomic.Load(); lacking != nil {
		all = append(all, bridge.Warning{Kind: warnNotAtomic, Text: fmt.Sprintf("failed commands are not rolled back, "+
			"because the program of %v lacks typed.Atomic; finish the upgrade, or remove members that are gone", *lacking)})
	}
	if field := m.savepoint.grown.Load(); field != nil && m.app.atomic {
		all = append(all, bridge.Warning{Kind: warnNotSmall, Text: fmt.Sprintf("%s has grown beyond %d MiB, and each "+
			"command copies it; move the data into a typed.Map", field.path, maxSmallBytes>>20)})
	}
	return all
}
