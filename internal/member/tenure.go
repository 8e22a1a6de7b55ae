package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Tenure is a time in which a member may do what only one member may do at a time: it leads with a
// lease, and has applied everything that earlier leaders acknowledged. The zero value is none.
//
// The member's next turn may be late. So the host ends a tenure by itself at End, and checks
// [Readable.Lease] before it starts work.
type Tenure struct {
	Term raft.Term
	End  time.Duration // unless it is renewed
}

// tenure is what a member knows about its Tenure.
type tenure struct {
	told  Tenure     // what the host was last told
	term  raft.Term  // the last one in which it had a lease
	after raft.Index // what was committed when it first had one in that term
}

// updateTenure tells the host if the tenure has changed.
func (m *Member[C]) updateTenure(o *core.Output) {
	t, next := &m.tenure, Tenure{}
	if o.Situation.Role == core.Leader && o.Readable.LeaseEnd > 0 {
		if t.term != o.Situation.Term {
			t.term, t.after = o.Situation.Term, o.Readable.Committed
		}
		if m.levels.WantsTenure && m.applied >= t.after {
			next = Tenure{t.term, o.Readable.LeaseEnd}
		}
	}
	if next != t.told {
		t.told = next
		m.host.SetTenure(next)
	}
}
