package typed

import (
	"errors"
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// Atomic is an option of [New] that makes commands all-or-nothing: if a command returns an error, its changes are
// rolled back.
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

// atomicMark is a fake command name. A member adds it to its published list of commands to announce that it uses
// [Atomic]. A header flag would not work: release 7 of this library would ignore the whole list.
const atomicMark = "\xc1atomic"

func (s *schema) isAtomic() bool { return s.outline.Has([]byte(atomicMark)) }

// notAtomicError returns the error for an atomic command that is rejected because a member does not use [Atomic]. own
// is true if that member runs the same program as the leader.
func notAtomicError(own bool) error {
	err := errors.New("the command is atomic, and the program lacks typed.Atomic")
	if own {
		return fmt.Errorf("%w: %w", raft.ErrVersion, err)
	}
	return err
}

// noteAtomicSupport records which members are known to run without [Atomic]. Any such member disables the rollback of
// failed commands. Members that have not reported yet don't count, so that rollback works in a new group from the
// start.
func (m upgrades) noteAtomicSupport(c *raft.Configuration) {
	if !m.app.atomic || m.id == "" {
		return
	}
	var lacking []raft.PeerID
	for _, noted := range c.Schemas {
		if s := m.app.schemas.find(noted.Data); s != nil && !s.isAtomic() {
			lacking = append(lacking, noted.Members...)
		}
	}
	slices.Sort(lacking)
	if lacking == nil {
		m.notAtomic.Store(nil)
	} else {
		m.notAtomic.Store(&lacking)
	}
}

// These are the health warnings about [Atomic]. See docs/FINDINGS.md.
const (
	warnNotAtomic = "not-atomic"
	warnNotSmall  = "not-small"
)

func (m *store) atomicWarnings() (all []bridge.Warning) {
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
