package replica

import (
	"time"

	"github.com/jraft-go/jraft/internal/member/apply"
	"github.com/jraft-go/jraft/raft"
)

// commitTimer samples how long a leader takes to commit an entry, for the pacing of snapshot transfers. Unlike the
// metrics, it also covers the commands that followers have forwarded. It times one entry at a time.
type commitTimer struct {
	// index is the entry that is being timed, or 0 if there is none.
	index      raft.Index
	appendedAt time.Duration
	// leads is the term in which this member is the leader, or 0.
	leads raft.Term
}

// appended starts timing the last of the entries, if this member leads and is timing no other entry.
func (t *commitTimer) appended(now time.Duration, entries []raft.Entry) {
	if t.leads != 0 && t.index == 0 && len(entries) > 0 {
		t.index, t.appendedAt = entries[len(entries)-1].Index, now
	}
}

// committed checks whether the newly committed entries in w include the entry that is being timed. If so, it returns
// the time since that entry was appended. A change of leadership cancels the measurement.
func (t *commitTimer) committed(now time.Duration, w *apply.Work) (took time.Duration, ok bool) {
	if w.Leads != t.leads {
		*t = commitTimer{leads: w.Leads}
	}
	if n := len(w.Entries); t.index == 0 || n == 0 || w.Entries[n-1].Index < t.index {
		return 0, false
	}
	t.index = 0
	return now - t.appendedAt, true
}
