package replicator

import "github.com/jraft-go/jraft/raft"

// This file sends an empty follower a snapshot although the log still has entry 1, if [Member.SendsSnapshotFirst] says
// so. internal/core/empty_members.go explains why.

// firstData is the first entry that an empty follower can lack. Entry 1 has the initial peers, and a member may have
// written that entry itself.
const firstData raft.Index = 2

// beginsWithSnapshot reports whether the follower is empty, and must get the snapshot although the log has its entries.
func (r *Replicator) beginsWithSnapshot(m Member) bool {
	return r.next <= firstData && r.next <= covered(m.Log()) && !r.install.getsLog && m.SendsSnapshotFirst(r.ID)
}

// OnSaveFailed is called when the leader can't take a snapshot. An empty follower that waits for a snapshot then gets the
// log instead.
func (r *Replicator) OnSaveFailed(m Member) {
	if r.install.awaitsSave && r.next >= m.FirstToSend() && r.beginsWithSnapshot(m) {
		r.install.awaitsSave, r.install.getsLog = false, true
		if r.state == Snapshot {
			r.retreat(r.next)
		}
	}
}
