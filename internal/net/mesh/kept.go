package mesh

import (
	"slices"
	"sync"

	"github.com/jraft-go/jraft/raft"
	"github.com/jraft-go/jraft/transport"
)

var _ transport.Connector = (*Transport)(nil)

// keptPeers are the peers to which each group stays connected.
type keptPeers struct {
	mu     sync.Mutex
	groups map[raft.GroupID][]keptPeer
}

type keptPeer struct {
	id raft.PeerID
	*peer
}

// KeepConnected implements [transport.Connector]. Members call it; applications need not.
func (t *Transport) KeepConnected(group raft.GroupID, peers []raft.Peer) {
	kept := make([]keptPeer, 0, len(peers))
	for _, member := range peers {
		if p := t.peer(member.Addr); p != nil {
			kept = append(kept, keptPeer{member.ID, p})
			p.keepers.Add(1)
		}
	}
	for _, p := range t.kept.swap(group, kept) {
		p.keepers.Add(-1)
	}
	// Connect only now, so that the handshakes ask for these members.
	for _, p := range kept {
		p.control.start()
		p.bulk.start()
	}
}

func (p *peer) isKept() bool { return p.keepers.Load() > 0 }

// swap sets the peers to which a group stays connected, and returns the previous list.
func (k *keptPeers) swap(group raft.GroupID, peers []keptPeer) []keptPeer {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.groups == nil {
		k.groups = make(map[raft.GroupID][]keptPeer)
	}
	old := k.groups[group]
	k.groups[group] = peers
	if len(peers) == 0 {
		delete(k.groups, group)
	}
	return old
}

// appendSample appends members that are kept connected at the peer's address, until the list has limit elements. The
// order of the map varies the sample.
func (k *keptPeers) appendSample(list []remoteMember, at *peer, limit int) []remoteMember {
	k.mu.Lock()
	defer k.mu.Unlock()
	for group, peers := range k.groups {
		if len(list) >= limit {
			break
		}
		if i := slices.IndexFunc(peers, func(p keptPeer) bool { return p.peer == at }); i >= 0 {
			list = append(list, remoteMember{group, peers[i].id})
		}
	}
	return list
}

func (k *keptPeers) find(group raft.GroupID, id raft.PeerID) *peer {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.groups[group] {
		if p.id == id {
			return p.peer
		}
	}
	return nil
}
