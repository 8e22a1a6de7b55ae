package typed

import (
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/raft"
)

// callMeter counts and times the calls of commands and queries, for node.Metrics. The overhead for each command is one
// clock read and two atomic additions.
type callMeter struct {
	// counters has one element for each command and query, indexed by method.number. It is nil if the state machine
	// runs without a member, as in a simulation.
	counters []bridge.CallCounters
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
}

func (c *callMeter) now() time.Duration {
	if c.counters == nil {
		return 0
	}
	return time.Since(c.epoch)
}

// count adds a finished command or query to the metrics, and returns the current time. reply is nil if the call has
// panicked.
func (c *callMeter) count(m *method, begun time.Duration, reply []byte) (now time.Duration) {
	if c.counters == nil || m == nil {
		return begun
	}
	counters, now := &c.counters[m.number], c.now()
	counters.Calls.Add(1)
	counters.Nanoseconds.Add(int64(now - begun))
	if len(reply) == 0 {
		counters.Panics.Add(1)
	} else if reply[0] == replyRefusal {
		counters.Refusals.Add(1)
	}
	return now
}

func (c *callMeter) countTrialPanic(m *method) {
	if c.counters != nil {
		c.counters[m.number].Panics.Add(1)
	}
}

// runCounted calls [store.run], and records the call in the metrics.
func (m *store) runCounted(e *raft.Entry, c *envelope) ([]byte, error) {
	reply, err := m.run(e, c)
	// replyPanicked means that the command panicked on trial. It was counted there, so
	// don't count it again.
	if err == nil && reply[0] != replyPanicked {
		m.meter.commandBegun = m.meter.count(m.app.commands[string(c.name)], m.meter.commandBegun, reply)
	}
	return reply, err
}

// runQuery calls the method of a query, and counts the call. The caller holds m.mu.
func (m *store) runQuery(q *method, state any, e raft.Entry, arg []byte) (reply []byte, err error) {
	begun := m.meter.now()
	defer func() {
		// Count the call only if the query's method has run. A non-nil err means that the argument could not be
		// decoded.
		if err == nil {
			m.meter.count(q, begun, reply)
		}
	}()
	return q.run(state, e, arg, m.localTimes)
}
