package node

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
)

// readGroups holds the reads that wait for the core. Reads that came in the same turn of the loop
// form a group, and the core confirms a group at once. Groups have consecutive ids.
type readGroups struct {
	groups [][]*readCall // nil: removed
	base   uint64        // the id of groups[0]
	spare  [][]*readCall // emptied slices
}

// add stores a copy of the group.
func (g *readGroups) add(group []*readCall) (id uint64) {
	var own []*readCall
	if n := len(g.spare); n > 0 {
		own, g.spare = g.spare[n-1], g.spare[:n-1]
	}
	g.groups = append(g.groups, append(own, group...))
	return g.base + uint64(len(g.groups)-1)
}

// remove takes out a group, which must be there.
func (g *readGroups) remove(id uint64) []*readCall {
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
func (g *readGroups) reuse(group []*readCall) {
	clear(group)
	if len(g.spare) < 16 {
		g.spare = append(g.spare, group[:0])
	}
}

// drain removes and returns all reads.
func (g *readGroups) drain() (all []*readCall) {
	for _, group := range g.groups {
		all = append(all, group...)
	}
	*g = readGroups{}
	return all
}

// feedReads gives the core the reads of this turn, for it to confirm: those that may rest on a
// lease as one group, and the others as another.
func (l *loop) feedReads(now time.Duration) {
	all, leased := l.work.reads, 0
	for i, r := range all {
		if r.since = now; r.lease {
			all[i], all[leased] = all[leased], r
			leased++
		}
	}
	var byLease, byQuorum uint64
	if leased > 0 {
		byLease = l.reads.add(all[:leased])
	}
	if leased < len(all) {
		byQuorum = l.reads.add(all[leased:])
	}
	clear(all)
	l.work.reads = all[:0] // l.reads has them now, also if the core fails
	if leased > 0 {
		l.core.LeaseRead(now, byLease)
	}
	if leased < len(all) {
		l.core.Read(now, byQuorum)
	}
}

// finishReads lets a group continue: each read now waits until its index is applied here.
func (l *loop) finishReads(now time.Duration, ready core.ReadReady) {
	group := l.reads.remove(ready.ID)
	if ready.Err == nil {
		l.node.metrics.read.add(now-group[0].since, len(group))
	}
	for _, r := range group {
		err := ready.Err
		if err == nil {
			r.until = max(r.until, ready.Index)
			err = l.node.applied.add(r)
		}
		if err != nil {
			r.err = err
			r.complete()
		}
	}
	l.reads.reuse(group)
}
