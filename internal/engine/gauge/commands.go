package gauge

import (
	"time"

	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/raft"
)

// Kind says how the commands of a state machine are timed.
type Kind uint8

const (
	// Untimed is for a state machine of which only the batches are measured.
	Untimed Kind = iota
	// Plain commands have no names. The applier times them with [Machine.Meter].
	Plain
	// Typed commands have names. Package typed times them with [Machine.Uses].
	Typed
)

// TimeCommands sets the kind of the state machine, after [Machine.Start] and before any other call. throttled reports whether calls
// are waiting because of [Machine.Estimate].
func (m *Machine) TimeCommands(kind Kind, throttled func() bool) {
	m.kind = kind
	if kind == Plain {
		m.meter.Now, m.meter.Throttled, m.meter.QueryWait = m.now, throttled, m.QueryWait
	}
}

// Kind returns the kind of the state machine.
func (m *Machine) Kind() Kind { return m.kind }

// Meter returns the recorder for the applier. It is nil unless the kind is [Plain].
func (m *Machine) Meter() *calltime.Meter {
	if m.kind != Plain {
		return nil
	}
	return &m.meter
}

// Uses returns the record of the named methods that occupy the state. It also explains why a call was slow.
func (m *Machine) Uses() *calltime.History { return &m.uses }

// HasSlowCommands reports whether [Machine.Estimate] may be positive for any command. It takes no lock while commands are quick.
func (m *Machine) HasSlowCommands(now time.Duration) bool {
	if m.kind == Typed {
		return m.uses.HasCosts(now)
	}
	return m.meter.Cost(now) > 0
}

// Estimate returns the duration of a command's next run. Only the kind [Typed] needs the command's name.
func (m *Machine) Estimate(command string, now time.Duration) calltime.Estimate {
	if m.kind == Typed {
		return m.uses.Estimate(command, now)
	}
	return m.meter.Estimate(now)
}

// JustRan returns the time of the command at the given index, while the applier delivers that command's result.
func (m *Machine) JustRan(index raft.Index, now time.Duration) time.Duration {
	if m.kind == Typed {
		return m.uses.InBatch(index).Length()
	}
	return m.meter.JustRan(now)
}

// Commands describes the commands that a state machine has run so far. The methods of [calltime.Meter] explain the fields.
type Commands struct {
	Busy, SteadilyBusy time.Duration
	MinCalls           int
	LatestWereQuick    bool
	// InBatches is set if no progress can be seen between the commands of a batch.
	InBatches bool
}

// Commands returns the present figures.
func (m *Machine) Commands(now time.Duration) Commands {
	if m.kind == Typed {
		return Commands{Busy: m.uses.Busy(), SteadilyBusy: m.uses.SteadilyBusy(), LatestWereQuick: m.uses.LatestWereQuick()}
	}
	return Commands{
		Busy: m.meter.Busy(now), SteadilyBusy: m.meter.SteadilyBusy(now), MinCalls: m.meter.MinCalls(),
		LatestWereQuick: m.meter.LatestWereQuick(), InBatches: m.fixed != nil,
	}
}
