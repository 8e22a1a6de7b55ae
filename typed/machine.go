package typed

import (
	"context"
	"slices"
	"time"

	"github.com/jraft-go/jraft/fsm"
	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/calltime"
)

// machine is the state machine of an [App]. It has one part for each job, and all parts work on the same [store].
type machine struct {
	*store
	gate
	upgrades
	trials
	snapshots
	checkpoints
	comparisons
	routedCalls
	printer
	probe
}

var _ bridge.Machine = (*machine)(nil)

type (
	// gate keeps commands out of the log that some member could not apply, or for which there is no room.
	gate struct{ *store }
	// upgrades adapts the store to the programs that the other members run.
	upgrades struct{ *store }
	// trials runs [Atomic] commands before they enter the log.
	trials struct{ *store }
	// snapshots saves and restores the state.
	snapshots struct{ *store }
	// checkpoints keeps the state on disk, for a member that has that option.
	checkpoints struct{ *store }
	// comparisons schedules the automatic checks that all members have the same state.
	comparisons struct{ *store }
	// routedCalls serves the calls that package cluster routes to this member.
	routedCalls struct{ *store }
	// printer shows the state and the commands to an operator.
	printer struct{ *store }
	// probe lets package rafttest look into the state machine.
	probe struct{ *store }
)

func newMachine(app *registry) *machine {
	s := &store{state: app.state.empty()}
	s.version.Store(unknownVersion)
	app.state.setReadOnly(s.state, true)
	s.actor.init(app, s.view)
	return &machine{
		s, gate{s}, upgrades{s}, trials{s}, snapshots{s}, checkpoints{s}, comparisons{s}, routedCalls{s}, printer{s}, probe{s},
	}
}

// Started implements bridge.Machine.
func (m *machine) Started() {
	m.startBackground()
	m.startComparisons()
}

// Warnings implements bridge.Machine.
func (m *machine) Warnings() []bridge.Warning {
	return slices.Concat(m.workWarnings(), m.atomicWarnings(), m.indexWarnings(), m.diskWarnings())
}

// local is the interface through which calls such as [QueryOf.Do] access the state machine of a member in this process.
type local interface {
	registry() *registry
	query(q *method, arg []byte) ([]byte, calltime.Span, error)
	quiet() time.Duration
	admitsExpiry() bool
	checkContact(ctx context.Context) error
	bridge.Machine
}

// localOf unwraps sm until it finds a state machine of this package. It returns nil if there is none.
func localOf(sm fsm.StateMachine) local { return bridge.Find[local](sm) }
