package replicator

import (
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// This file handles a gap in the log: indexes that the leader has skipped in order to continue at the index of a backup.
// A gap is not sent entry by entry. The leader offers it with an AppendEntries whose previous entry is the gap's last. The
// entry before the gap is called its marker.

// probePastGap makes the next AppendEntries offer the gap to a follower whose next entry is in it. No message was lost,
// so the window does not shrink.
func (r *Replicator) probePastGap(log Log) {
	if log.InGap(r.next) {
		r.begin(Probe, max(log.First(), r.match+1))
	}
}

// onGapRejected handles a follower that has not appended the gap. If the follower may lack the marker, its next index
// returns to that entry. Otherwise the follower is still taking its snapshot, or can't store a gap. The probe is then
// repeated, until a snapshot from after the gap can be sent instead.
func (r *Replicator) onGapRejected(m Member) {
	if marker := m.Log().Compacted(); r.match < marker {
		r.retreat(marker)
	} else {
		r.fallBackToSnapshot(m)
	}
}

// OfferPossibleGap names the start of the log to a follower that lacks earlier entries, if the leader can't send a
// snapshot. Those entries may be a gap: a restart forgets a gap once the marker's snapshot is replaced or lost.
func (r *Replicator) OfferPossibleGap(m Member) {
	log := m.Log()
	first := log.First()
	if r.next < first && m.Stateless() && m.FirstToSend() == first && log.Compacted()+1 == first {
		term, _ := log.TermAt(first - 1)
		m.Send(r.ID, &message.AppendEntries{Prev: raft.LogID{Term: term, Index: first - 1}, Commit: log.Commit()})
	}
}
