package node

import (
	"time"

	"github.com/jraft-go/jraft/internal/bridge"
)

// CallMetrics counts the calls of one command or query of package typed.
type CallMetrics struct {
	// Calls counts the commands that this member has applied, also when it replayed its log, or the queries that it has
	// run. A retry that is recognized by its idempotency key or its session does not count.
	Calls uint64
	// Refusals counts the calls in which the method returned an error.
	Refusals uint64
	// Panics counts the queries that panicked, or the commands that panicked in their trial run on this member. Such a
	// command is never applied, and is not in Calls.
	Panics uint64
	// Time is the total time that the calls have spent running on the state. It includes neither waiting nor
	// replication.
	Time time.Duration
}

// countCallsIn makes a state machine of package typed count its commands and queries in calls. The member must not be
// running yet.
func (n *Node) countCallsIn(calls *bridge.Calls) {
	if m := bridge.Find[bridge.Counting](n.opts.StateMachine); m != nil {
		m.CountIn(calls)
	}
}

func (m *Metrics) addCalls(calls *bridge.Calls) {
	calls.Each(func(method bridge.Method, c *bridge.CallCounters) {
		byName := &m.Commands
		if method.IsQuery {
			byName = &m.Queries
		}
		if *byName == nil {
			*byName = map[string]CallMetrics{}
		}
		sum := (*byName)[method.Name]
		sum.Refusals += c.Refusals.Load() // load Refusals first, so that it never exceeds Calls
		sum.Panics += c.Panics.Load()
		sum.Calls += c.Calls.Load()
		sum.Time += time.Duration(c.Nanoseconds.Load())
		(*byName)[method.Name] = sum
	})
}

func (m *Metrics) addUndelivered(n *Node) {
	if machine := bridge.Find[bridge.Delivering](n.opts.StateMachine); machine != nil {
		m.Undelivered += machine.Undelivered()
	}
}
