package node

import (
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
	"github.com/jraft-go/jraft/internal/callcount"
)

// CallMetrics counts the calls of one command or query of package typed.
type CallMetrics struct {
	// Calls counts how often this member has run the command or query, including during log replay. A retry that is
	// deduplicated by its idempotency key or its session does not count.
	Calls uint64
	// Refusals counts the calls in which the method returned an error.
	Refusals uint64
	// Panics counts the calls that panicked on this member. For a command, these are panics in the leader's trial.
	// Such a command is never applied, and is not counted in Calls.
	Panics uint64
	// Time is the total time spent in the method that implements the command or query. It excludes queueing and
	// replication.
	Time time.Duration
}

// countCallsIn makes a state machine of package typed record its commands and queries in the given counters. Call it
// before the member starts.
func (n *Node) countCallsIn(calls *callcount.Calls) {
	if m := bridge.MachineOf(n.opts.StateMachine); m != nil {
		m.CountIn(calls)
	}
}

func (m *Metrics) addCalls(calls *callcount.Calls) {
	calls.Each(func(method callcount.Method, c *callcount.CallCounters) {
		byName := &m.Commands
		if method.IsQuery {
			byName = &m.Queries
		}
		if *byName == nil {
			*byName = map[string]CallMetrics{}
		}
		sum := (*byName)[method.Name]
		// The counters are updated concurrently. Read the failed calls (Refusals) before the total (Calls), so that the
		// result never shows more failures than calls.
		sum.Refusals += c.Refusals.Load()
		sum.Panics += c.Panics.Load()
		sum.Calls += c.Calls.Load()
		sum.Time += time.Duration(c.Nanoseconds.Load())
		(*byName)[method.Name] = sum
	})
}

func (m *Metrics) addUndelivered(n *Node) {
	if machine := bridge.MachineOf(n.opts.StateMachine); machine != nil {
		m.Undelivered += machine.Undelivered()
	}
}
