package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Read waits until this member has applied an index. Among the [Inputs] it is linearizable: the
// leader names the index first. One that needs to ask nobody goes straight to [Applied.Add].
type Read struct {
	Caller Reader
	Until  raft.Index    // only rises until the caller is answered
	Lease  bool          // the leader may answer from its lease
	Since  time.Duration // when the member took it

	at int // its position in a readHeap plus one; 0: in none
}

// Reader is the caller of a [Read]. Its methods must neither block nor call the member.
type Reader interface {
	// Ready is called at most once: when the state may be read, or with the reason why not.
	Ready(err error)
	// Abandoned reports whether the caller has stopped waiting.
	Abandoned() bool
}

// readGroups holds the reads that wait for the core. Reads that came in the same turn
// form a group, and the core confirms a group at once. Groups have consecutive ids.
type readGroups struct {
	groups [][]*Read // nil: removed
	base   uint64    // the id of groups[0]
	spare  [][]*Read // emptied slices
}

// add stores a copy of the group.
func (g *readGroups) add(group []*Read) (id uint64) {
	var own []*Read
	if n := len(g.spare); n > 0 {
		own, g.spare = g.spare[n-1], g.spare[:n-1]
	}
	g.groups = append(g.groups, append(own, group...))
	return g.base + uint64(len(g.groups)-1)
}

// remove takes out a group, which must be there.
func (g *readGroups) remove(id uint64) []*Read {
	group := g.groups[id-g.base]
	g.groups[id-g.base] = nil
	gone := 0
	for gone < len(g.groups) && g.groups[gone] == nil {
		gone++
	}
	rest := copy(g.groups, g.groups[gone:])
	clear(g.groups[rest:])
	g.groups, g.base = g.groups[:rest], g.base+uint64(gone)
	return group
}

// reuse takes back the slice of a removed group.
func (g *readGroups) reuse(group []*Read) {
	clear(group)
	if len(g.spare) < 16 {
		g.spare = append(g.spare, group[:0])
	}
}

// drain removes and returns all reads.
func (g *readGroups) drain() (all []*Read) {
	for _, group := range g.groups {
		all = append(all, group...)
	}
	*g = readGroups{}
	return all
}

// feedReads gives the core the reads of this turn, for it to confirm: those that may depend on a
// lease as one group, and the others as another.
func (m *Member[C]) feedReads(now time.Duration, in *Inputs[C]) {
	all, leased := in.Reads, 0
	for i, r := range all {
		if r.Since = now; r.Lease {
			all[i], all[leased] = all[leased], r
			leased++
		}
	}
	var byLease, byQuorum uint64
	if leased > 0 {
		byLease = m.reads.add(all[:leased])
	}
	if leased < len(all) {
		byQuorum = m.reads.add(all[leased:])
	}
	in.Reads = emptied(all) // m.reads has them now, also if the core fails
	if leased > 0 {
		m.core.ReadAfterLeaseMiss(now, byLease)
	}
	if leased < len(all) {
		m.core.Read(now, byQuorum)
	}
}

// finishReads lets a group continue: each read now waits until its index is applied here.
func (m *Member[C]) finishReads(now time.Duration, ready core.ReadReady) {
	group := m.reads.remove(ready.ID)
	if m.hooks.Reads != nil {
		m.hooks.Reads(now, group, ready)
	}
	for _, r := range group {
		err := ready.Err
		if err == nil {
			r.Until = max(r.Until, ready.Index)
			err = m.Applied.Add(r)
		}
		if err != nil {
			r.Caller.Ready(err)
		}
	}
	m.reads.reuse(group)
}
