package member

import (
	"slices"
	"sync"
	"time"

	"github.com/jraft-go/jraft/internal/core"
	"github.com/jraft-go/jraft/raft"
)

// Staleness tracks up to what time a member's state has every write that its group has acknowledged. The event loop feeds it
// with [core.Core.GroupCommit], and any goroutine may ask it.
//
// A busy member has rarely applied the latest commit index. So Staleness also remembers the earlier indexes that are not applied yet.
type Staleness struct {
	// mu guards all fields. Only the event loop changes them, so it may read them without mu.
	mu sync.Mutex
	// latest and isLive are the newest result of GroupCommit.
	latest core.Fresh
	isLive bool
	// unapplied lists consecutive ranges of committed entries, in log order and up to latest.Index. The state machine may have
	// applied the first ranges since the list was last trimmed.
	unapplied []unapplied
}

// unapplied is a range of committed entries. The range begins after the previous range in [Staleness], and ends at last.
type unapplied struct {
	last raft.Index
	// after is a time at which no entry of the range had been acknowledged, or 0 if no such time is known.
	after time.Duration
}

// stalenessPrecision keeps the ranges few. Two ranges are merged if that overstates the staleness by less than one part in so many.
const stalenessPrecision = 8

// note records a result of GroupCommit.
func (s *Staleness) note(now time.Duration, f core.Fresh, isLive bool, applied *Applied) {
	isNewer := isLive || f.At > s.latest.At
	if isLive == s.isLive && (!isNewer || (isLive && f.Index == s.latest.Index)) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isLive {
		s.latest.At = now
	}
	s.isLive = isLive
	if !isLive && f.At <= s.latest.At {
		return
	}
	s.unapplied = slices.Delete(s.unapplied, 0, s.firstUnapplied(applied.Load()))
	switch n := len(s.unapplied); {
	case f.Index <= s.latest.Index:
		// A forced recovery can lower the commit index.
		for i := range s.unapplied {
			s.unapplied[i].last = min(s.unapplied[i].last, f.Index)
		}
	case n > 0 && s.latest.At-s.unapplied[n-1].after <= (now-s.unapplied[0].after)/stalenessPrecision:
		s.unapplied[n-1].last = f.Index
	default:
		s.unapplied = append(s.unapplied, unapplied{f.Index, s.latest.At})
	}
	s.latest = f
}

// firstUnapplied returns the position of the first range that is not fully applied, or the number of ranges.
func (s *Staleness) firstUnapplied(applied raft.Index) (i int) {
	for i < len(s.unapplied) && s.unapplied[i].last <= applied {
		i++
	}
	return i
}

// CurrentAt returns a time such that a state at the index applied has every write that was acknowledged before it, or 0 if no
// such time is known. It also returns the group's commit index, as far as this member knows it.
//
// liveAt is the last time at which this member's Host was able to receive new entries.
func (s *Staleness) CurrentAt(applied raft.Index, liveAt time.Duration) (at time.Duration, committed raft.Index) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.firstUnapplied(applied); i < len(s.unapplied) {
		return s.unapplied[i].after, s.latest.Index
	}
	if s.isLive {
		return max(liveAt, s.latest.At), s.latest.Index
	}
	return s.latest.At, s.latest.Index
}

// NoteGroupCommit updates m.Staleness. Call it at the end of each iteration of the event loop.
func (m *Member[C]) NoteGroupCommit(now time.Duration) {
	f, isLive := m.core.GroupCommit()
	m.Staleness.note(now, f, isLive, &m.Applied)
}
