package typed

import (
	"bytes"
	"time"

	"github.com/jraft-go/jraft/internal/callcount"
	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed/internal/wire"
)

// callMeter counts and times the calls of commands and queries, for node.Metrics and to explain slow calls. It reads
// the clock once for each command.
type callMeter struct {
	// counters has one element for each command and query, indexed by method.number. It is nil if the state machine
	// runs without a member, as in a simulation.
	counters []callcount.CallCounters
	// uses records which command or query occupies the state. It is nil without a member.
	uses *calltime.History
	// epoch is the base from which times are measured. time.Since(epoch) is cheaper than time.Now, because it reads
	// only the monotonic clock.
	epoch time.Time
	// commandBegun is when the current command began: at the start of the batch, or at the end of the previous command.
	// Only the applier's goroutine uses it.
	commandBegun time.Duration
}

// CountIn implements bridge.Machine.
func (m *machine) CountIn(all *callcount.Calls) {
	methods := make([]callcount.Method, len(m.app.commands)+len(m.app.queries))
	for name, command := range m.app.commands {
		methods[command.number] = callcount.Method{Name: name}
	}
	for name, query := range m.app.queries {
		methods[query.number] = callcount.Method{Name: name, IsQuery: true}
	}
	m.meter = callMeter{counters: all.CountersOf(methods), epoch: time.Now()}
	if m.member != nil {
		m.meter.uses, m.meter.epoch = m.member.StateUses()
	}
}

// beginCommands must follow the wait for the lock, and precede the commands.
func (c *callMeter) beginCommands() { c.commandBegun = c.now() }

// begin records that a method has begun to occupy the state. Pass the result to c.uses.End.
func (c *callMeter) begin(kind calltime.Kind, m *method, index raft.Index, at time.Duration) (slot int) {
	return c.uses.Begin(calltime.Use{Kind: kind, Name: m.name, Index: index, IsAlarm: m.alarm, Span: calltime.Span{Begun: at}})
}

func (c *callMeter) now() time.Duration {
	if c.counters == nil {
		return 0
	}
	return time.Since(c.epoch)
}

// count adds a finished command or query to the metrics. reply is nil if the call has panicked.
func (c *callMeter) count(m *method, took time.Duration, reply []byte) {
	if c.counters == nil {
		return
	}
	counters := &c.counters[m.number]
	counters.Calls.Add(1)
	counters.Nanoseconds.Add(int64(took))
	if len(reply) == 0 {
		counters.Panics.Add(1)
	} else if reply[0] == wire.ReplyRefusal {
		counters.Refusals.Add(1)
	}
}

func (c *callMeter) countTrialPanic(m *method) {
	if c.counters != nil {
		c.counters[m.number].Panics.Add(1)
	}
}

// CommandName implements bridge.Machine.
func (describer) CommandName(cmd []byte) string {
	c, err := wire.DecodeEnvelope(cmd)
	if err != nil {
		return ""
	}
	// The name of a built-in command begins with a byte that is not text.
	return string(bytes.TrimPrefix(c.Name, []byte(wire.OwnPrefix)))
}
