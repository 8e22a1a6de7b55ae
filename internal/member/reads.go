package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Read is a read request that waits until this member has applied the log up to some index. For a linearizable read,
// queue it in [Inputs], and the member gets a read index from the leader. If the index is already known, pass the Read
// directly to [Applied.Add].
type Read struct {
	Caller Reader
	// Until is the log index that must be applied before the read may proceed. For a linearizable read, it is raised to
	// the leader's read index.
	Until raft.Index
	// Lease allows the leader to rely on its lease for this read, instead of confirming its leadership with a quorum.
	Lease bool
	// Since is when the member's event loop picked up the read.
	Since time.Duration

	// at is the read's 1-based position in the heap of reads that wait for the applied index, or 0 if it is not in that
	// heap.
	at int
}

// Reader receives the outcome of a [Read]. Its methods must not block, or call methods of the [Member].
type Reader interface {
	// Ready is called at most once: with nil when the state may be read, or with the error that failed the read.
	Ready(err error)
	// Abandoned reports whether the caller has stopped waiting.
	Abandoned() bool
}

// readGroups stores the reads that wait for a read index. Reads that arrive together form a batch, and share one
// ReadIndex request. The batches have consecutive IDs.
type readGroups struct {
	// groups holds the batches of reads, in the order of their IDs. A batch that was removed out of order leaves a nil
	// element.
	groups [][]*Read
	// base is the ID of the oldest batch of reads. The batch with ID n is groups[n-base].
	base uint64
	// spare holds the emptied slices of finished batches, which new batches reuse to avoid allocations.
	spare [][]*Read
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
		r.Since = now
		if r.Lease {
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
	// The reads have moved to m.reads. Clear the input queue now, so that a panic in the Raft core can't fail them
	// twice.
	in.Reads = emptied(all)
	if leased > 0 {
		m.core.ReadAfterLeaseMiss(now, byLease)
	}
	if leased < len(all) {
		m.core.Read(now, byQuorum)
	}
}

// finishReads handles the reply to a ReadIndex request. Each read in the request's batch either fails, or goes on to
// wait until this member has applied the read index.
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
