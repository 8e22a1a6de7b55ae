// Package callcount counts the calls of each command and query of package typed, for the metrics of package node.
package callcount

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
)

// Method names a command or a query.
type Method struct {
	Name    string
	IsQuery bool
}

// CallCounters are the counters of one command or query.
type CallCounters struct {
	Calls, Refusals, Panics atomic.Uint64
	Nanoseconds             atomic.Int64

	// Pad to a cache line, to avoid false sharing between the goroutines that count commands and queries.
	_ [32]byte
}

// Calls holds the metrics of commands and queries, for a standalone member or for all groups of a node.Host. Groups
// that run the same application share their counters. So adding a group costs no memory, and removing a group does not
// lower the counts. The zero value is ready to use.
type Calls struct {
	mu sync.Mutex
	// tables has one set of call counters for each application. The map key is the application's list of commands and
	// queries, formatted as text.
	tables map[string]callTable
}

type callTable struct {
	methods  []Method
	counters []CallCounters
}

// CountersOf returns a slice whose element i holds the counters of methods[i].
func (c *Calls) CountersOf(methods []Method) []CallCounters {
	key := fmt.Sprintf("%#v", methods)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tables == nil {
		c.tables = map[string]callTable{}
	}
	if _, known := c.tables[key]; !known {
		c.tables[key] = callTable{methods, make([]CallCounters, len(methods))}
	}
	return c.tables[key].counters
}

// Each calls visit for every command and query of every application, so a name may repeat. Names are converted to valid
// UTF-8, as metric labels require.
func (c *Calls) Each(visit func(Method, *CallCounters)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.tables {
		for i, m := range t.methods {
			visit(Method{strings.ToValidUTF8(m.Name, "\ufffd"), m.IsQuery}, &t.counters[i])
		}
	}
}
