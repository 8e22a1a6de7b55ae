// The programs in this directory run a typed application on package cluster. Each is this file and
// those of its function main.
package main

import (
	"errors"
	"net/netip"
	"time"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/typed"
)

// Tenant has a field for each way in which package typed stores a value.
type Tenant struct {
	Counters map[string]Counter `codec:",small"`
	Total    uint64
	Index    raft.Index
	Last     *Increment `codec:",small"`
}

type Counter struct {
	Count   uint64
	Changed time.Time
	Recent  []raft.Index
}

type Increment struct {
	Counter string
	From    netip.Addr
	Weight  float64
	Note    []byte
}

type Reading struct {
	Count, Total uint64
	Index        raft.Index
}

var (
	errNoName = errors.New("a counter needs a name")

	app       = typed.New[Tenant](typed.Errors(errNoName), typed.KeyLimits(100*365*24*time.Hour, 0, 0))
	increment = typed.Command(app, "increment", (*Tenant).Increment)
	read      = typed.Query(app, "read", (*Tenant).Read)
)

func incrementOf(counter string) Increment {
	return Increment{counter, netip.IPv6Loopback(), 0.5, []byte(counter)}
}

func (t *Tenant) Increment(e raft.Entry, i Increment) (Reading, error) {
	if i.Counter == "" {
		return Reading{}, errNoName
	}
	c := t.Counters[i.Counter]
	t.Counters[i.Counter] = Counter{c.Count + 1, e.Time, append(c.Recent[len(c.Recent)/4:], e.Index)}
	t.Total, t.Index, t.Last = t.Total+1, e.Index, &i
	return t.Read(i.Counter)
}

func (t *Tenant) Read(counter string) (Reading, error) {
	return Reading{t.Counters[counter].Count, t.Total, t.Index}, nil
}
