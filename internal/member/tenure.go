package member

import (
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Tenure is a period in which the application may run leader-only tasks: the member has a leader lease, and has applied
// all writes of earlier leaders. The zero value forbids the tasks.
//
// A stalled event loop may report the lease's expiry late. So the caller must stop the tasks at End by itself, and
// check [Readable.Lease] before starting one.
type Tenure struct {
	Term raft.Term
	// End is when the leader's lease expires, unless it is renewed.
	End time.Duration
}

// tenure tracks when the application may run its leader-only tasks. See [Tenure].
type tenure struct {
	reported Tenure    // the value last passed to Host.SetTenure
	term     raft.Term // the last term in which the member had a lease
	// after is the commit index at the time when this leader got its first lease. The application's leader-only tasks
	// start only once that index is applied, so that they see all writes of earlier leaders.
	after raft.Index
}

// updateTenure computes until when the application may run its leader-only tasks, and notifies the host of any change.
// The tasks require a leader lease, and a state that includes all writes of earlier leaders.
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
