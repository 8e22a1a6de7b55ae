package replicator

import "github.com/jraft-go/jraft/internal/message"

// This file handles snapshots that turn out to be bad. The paper assumes that every snapshot is correct and readable.

// withdrawOffer stops offering a snapshot that the leader may no longer send, because its state machine may have
// diverged from the majority's when it took that snapshot.
func (r *Replicator) withdrawOffer(m Member) {
	if r.state == Snapshot && r.install.meta.Last.Index < m.FirstToOffer() {
		r.retreat(r.next)
	}
}

// OfferSnapshot names the newest snapshot to a follower whose own snapshot is damaged. The follower's log is intact, so
// it keeps getting entries. The offer is not repeated, because the follower asks again.
func (r *Replicator) OfferSnapshot(m Member) {
	m.Send(r.ID, &message.InstallSnapshot{Meta: *m.Log().Snapshot()})
}
