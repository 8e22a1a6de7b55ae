package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Tenure is a period of exclusive leadership, in which a member may run leader-only work: it leads with a lease, and
// has applied everything that earlier leaders acknowledged. The zero value means that there is no such period.
//
// The member's next turn may be delayed. So the host must end a tenure on its own at End, and must check
// [Readable.Lease] before it starts work.
type Tenure struct {
	Term raft.Term
	End  time.Duration // when the tenure expires, unless it is renewed
}

// tenure is the state from which updateTenure computes the current Tenure.
type tenure struct {
	reported Tenure     // the value last passed to Host.SetTenure
	term     raft.Term  // the last term in which the member had a lease
	after    raft.Index // the commit index when the member first had a lease in that term
}

// updateTenure notifies the host if the period of exclusive leadership has begun, ended or been extended.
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
	if next != t.reported {
		t.reported = next
		m.host.SetTenure(next)
	}
}
