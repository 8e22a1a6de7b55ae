package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Read is a caller that waits until this member has applied an index. A Read in [Inputs] is linearizable: the member
// first gets a read index from the leader. A Read that needs no read index is passed directly to [Applied.Add].
type Read struct {
	Caller Reader
	// Until is the index to wait for. It never decreases while the caller waits.
	Until raft.Index
	Lease bool          // the leader may answer from its lease
	Since time.Duration // when Feed received the read

	// at is the read's position in a readHeap plus one, or 0 if it is not in a heap.
	at int
}

// Reader is the caller of a [Read]. Its methods must neither block nor call the member.
type Reader interface {
	// Ready is called at most once: with nil when the state may be read, or with the error that failed the read.
	Ready(err error)
	// Abandoned reports whether the caller has stopped waiting.
	Abandoned() bool
}

// readGroups stores the reads that wait for a read index. Reads that arrive together form a batch (a group), which
// shares one read index request. The batches have consecutive ids.
type readGroups struct {
	groups [][]*Read // a removed group is nil
	base   uint64    // the id of groups[0]
	spare  [][]*Read // empty slices for reuse
}

// add stores a copy of a batch of reads, and returns the batch's id.
func (g *readGroups) add(group []*Read) (id uint64) {
	var own []*Read
	if n := len(g.spare); n > 0 {
		own, g.spare = g.spare[n-1], g.spare[:n-1]
	}
	g.groups = append(g.groups, append(own, group...))
	return g.base + uint64(len(g.groups)-1)
}

// remove removes and returns the batch of reads with the given id, which must exist.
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

// reuse keeps the slice of a finished batch of reads, so that a later batch needs no allocation.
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

// feedReads asks the core for read indexes for the newly arrived reads. It makes one request for all reads that may use
// the leader's lease, and one for all other reads.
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
	in.Reads = emptied(all) // m.reads owns the reads now, even if the core panics
	if leased > 0 {
		m.core.ReadAfterLeaseMiss(now, byLease)
	}
	if leased < len(all) {
		m.core.Read(now, byQuorum)
	}
}

// finishReads handles the read index for a group of reads. Each read then waits until that index is applied locally.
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
