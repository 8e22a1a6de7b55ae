package sim

import (
	"fmt"
	"strings"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/internal/sim/record"
)

// finish fills in the parts of the report that are known only at the end of a run.
func (c *Cluster) finish(r *record.Report) {
	r.Members, r.Hash, r.Virtual = c.swarm.Members, c.trace.Hash, c.now
	if h := c.history; h != nil {
		r.Writes, r.Reads, r.Elections, r.Outcomes = h.Writes, h.Reads, h.Elections, h.Outcomes
		r.AtOnce = h.ReadsAtOnce
	}
	for _, h := range c.histories {
		for e, used := range h.Excused {
			r.Excused[e] = r.Excused[e] || used
		}
	}
	for _, m := range c.members {
		r.Term = max(r.Term, uint64(m.Status.Term))
	}
}

// summary returns one line of status for each member, for use in failure messages.
func (c *Cluster) summary() string {
	var b strings.Builder
	for _, m := range c.members {
		s := &m.Status
		fmt.Fprintf(&b, "\n    m%d up=%v %s term %d leader %q last %v durable %d committed %d "+
			"applied %d, open %d "+
			"reads %d pending %d, %v of %d", m.Index, m.up(), s.Role, s.Term,
			s.Leader, s.Last, s.Durable,
			s.Committed, s.Applied, len(m.open), s.PendingReads, s.PendingBytes,
			&s.Configuration, s.Configuration.Index)
		if s.Role == core.Leader {
			fmt.Fprintf(&b, " %+v", s.Peers)
		}
	}
	return b.String()
}
