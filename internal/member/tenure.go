package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Tenure is a period of exclusive leadership, in which a member may run leader-only work. During a tenure, the member
// has a leader lease, and has applied everything that earlier leaders acknowledged. The zero value means that there is
// no such period.
//
// The member's event loop may be delayed, and report an expired lease too late. So the host must itself stop the work
// at the time End, and must check [Readable.Lease] before it starts any work.
type Tenure struct {
	Term raft.Term
	// End is when the leader's lease expires, unless it is renewed.
	End time.Duration
}

// tenure is the state that a member needs to determine its current period of exclusive leadership ([Tenure]).
type tenure struct {
	reported Tenure    // the value last passed to Host.SetTenure
	term     raft.Term // the last term in which the member had a lease
	// after is the commit index at the time when this leader got the first lease of its term. Leader-only work waits
	// until that index is applied.
	after raft.Index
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
