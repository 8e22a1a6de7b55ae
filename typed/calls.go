package typed

import (
	"bytes"
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/calltime"
	"github.com/jraft-go/jraft/raft"
)

// callMeter counts and times the calls of commands and queries, for node.Metrics and to explain slow calls. It reads
// the clock once for each command.
type callMeter struct {
	// counters has one element for each command and query, indexed by method.number. It is nil if the state machine
	// runs without a member, as in a simulation.
	counters []bridge.CallCounters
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
func (m *store) CountIn(all *bridge.Calls) {
	methods := make([]bridge.Method, len(m.app.commands)+len(m.app.queries))
	for name, command := range m.app.commands {
		methods[command.number] = bridge.Method{Name: name}
	}
	for name, query := range m.app.queries {
		methods[query.number] = bridge.Method{Name: name, IsQuery: true}
	}
	m.meter = callMeter{counters: all.CountersOf(methods), epoch: time.Now()}
	if m.member != nil {
		m.meter.uses, m.meter.epoch = m.member.StateUses()
	}
}

// beginBatch must precede the commands of a batch.
func (c *callMeter) beginBatch(commands int) {
	c.commandBegun = c.now()
	c.uses.BeginBatch(commands)
}

// begin records that a method has begun to occupy the state. Pass the result to c.uses.End.
func (c *callMeter) begin(kind calltime.Kind, m *method, index raft.Index, at time.Duration) (slot int) {
	return c.uses.Begin(calltime.Use{Kind: kind, Name: m.name, Index: index, Span: calltime.Span{Begun: at}})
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
	} else if reply[0] == replyRefusal {
		counters.Refusals.Add(1)
	}
}

func (c *callMeter) countTrialPanic(m *method) {
	if c.counters != nil {
		c.counters[m.number].Panics.Add(1)
	}
}

// runCounted calls [store.run], and records the call in the metrics.
func (m *store) runCounted(e *raft.Entry, c *envelope) ([]byte, error) {
	command := m.app.commands[string(c.name)]
	if command == nil {
		return m.run(e, c)
	}
	begun := m.meter.commandBegun
	slot := m.meter.begin(calltime.ByCommand, command, e.Index, begun)
	reply, err := m.run(e, c)
	m.meter.commandBegun = m.meter.now()
	m.meter.uses.End(slot, m.meter.commandBegun)
	// replyPanicked means that the command panicked on trial. It was counted there, so
	// don't count it again.
	if err == nil && reply[0] != replyPanicked {
		m.meter.count(command, m.meter.commandBegun-begun, reply)
	}
	return reply, err
}

// runQuery calls the method of a query, counts the call, and returns when it ran. The caller holds m.mu.
func (m *store) runQuery(q *method, state any, e raft.Entry, arg []byte) (reply []byte, ran calltime.Span, err error) {
	ran.Begun = m.meter.now()
	slot := m.meter.uses.BeginQuery(&q.name, ran.Begun)
	defer func() {
		ran.Ended = m.meter.now()
		m.meter.uses.End(slot, ran.Ended)
		// Count the call only if the query's method has run. A non-nil err means that the argument could not be
		// decoded. An error of the disk is no panic of the query.
		if err == nil && m.disk.Err() == nil {
			m.meter.count(q, ran.Length(), reply)
		}
	}()
	reply, err = q.run(state, e, arg, m.localTimes)
	return reply, ran, err
}

// CommandName implements bridge.Machine.
func (m printer) CommandName(cmd []byte) string {
	c, err := decodeEnvelope(cmd)
	if err != nil {
		return ""
	}
	// The name of a built-in command begins with a byte that is not text.
	return string(bytes.TrimPrefix(c.name, []byte(commandMagic[:1])))
}
