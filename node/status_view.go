package node

import (
	"slices"
	"weak"

	"github.com/jraft-go/jraft/internal/engine/replica"
	"github.com/jraft-go/jraft/internal/operate/health"
)

// translation caches Status.Peers and Status.PendingChange until the replica publishes a new status.
type translation struct {
	view   weak.Pointer[replica.View] // weak, so that the cache does not keep an outdated view alive
	peers  []PeerStatus
	change *PendingChange
}

// statusOf converts the replica's status into the public Status.
func (n *Node) statusOf(from *replica.Status) Status {
	v := from.View
	s := Status{
		ID: n.opts.ID, Cluster: n.opts.Cluster, Group: n.opts.Group, Role: Role(v.Role), Term: v.Term,
		Leader: v.Leader, NoLeaderFor: from.NoLeaderFor, Sleeping: v.Asleep,
		LeaderContact: from.LeaderContact, LeaderCommit: from.LeaderCommit,
		First: v.First, Last: from.Last, Durable: from.Durable, Commit: from.Commit,
		Applied: from.Applied, LastTerm: v.Last.Term,
		Configuration: v.Configuration, TransferTarget: v.Transferring,
		Snapshot: v.Snapshot, TakingSnapshot: from.TakingSnapshot,
		Installing: v.Installing, InstallingBytes: v.InstalledBytes,
		PendingBytes: from.PendingBytes, PendingReads: from.PendingReads,
		LeaseLeft: from.LeaseLeft, LeaseMisses: from.LeaseMisses,
		DroppedMessages: from.DroppedMessages, RefusedRequests: v.Refusals + n.refused.total(),
		Blocked: v.Blocked, DiskFull: v.DiskFull, LacksState: v.LacksState, Removed: v.Removed,
		NoVote: v.NoVote, AwaitedVoters: v.Awaited, MismatchedPeers: v.MismatchedPeers,
		CertificateExpires: from.CertificateExpires, Fault: v.Fault,
	}
	_, kept := health.WitnessLog(s.ID, v.Status)
	s.WitnessBytes, s.WitnessLimit = kept.Bytes, kept.Limit
	switch {
	// Bypass the cached list of peers, because each peer's LastHeard changes from call to call.
	case from.LastHeard != nil:
		s.Peers, s.PendingChange = peersOf(v), pendingChangeOf(v)
		for i, since := range from.LastHeard {
			s.Peers[i].LastHeard = since
		}
	case len(v.Peers) > 0 || v.Changing != nil:
		t := n.translated.Load()
		if t == nil || t.view.Value() != v {
			t = &translation{weak.Make(v), peersOf(v), pendingChangeOf(v)}
			n.translated.Store(t)
		}
		s.Peers, s.PendingChange = t.peers, t.change
	}
	s.fillDeprecated()
	return s
}

func peersOf(v *replica.View) (peers []PeerStatus) {
	peers = slices.Grow(peers, len(v.Peers))
	for i := range v.Peers {
		p := &v.Peers[i]
		peers = append(peers, PeerStatus{
			ID: p.ID, State: PeerState(p.State), Match: p.Match, Applied: v.Seen.Peers[i].Applied,
			Next: p.Next, Inflight: p.Inflight, InflightBytes: p.InflightBytes, LastHeard: p.LastHeard,
			Unreachable: v.Unreachable(i), Installing: p.Snapshot, InstallingBytes: p.SnapshotBytes,
			DiskFull: p.DiskFull, NoVote: p.NoVote,
		})
		peers[i].fillDeprecated()
	}
	return peers
}

func pendingChangeOf(v *replica.View) *PendingChange {
	if v.Changing == nil {
		return nil
	}
	return &PendingChange{Target: *v.Changing, CatchingUp: v.CatchingUp()}
}
