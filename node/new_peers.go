package node

import (
	"fmt"
	"slices"

	"github.com/jraft-go/jraft/internal/address"
	"github.com/jraft-go/jraft/internal/message"
	"github.com/jraft-go/jraft/raft"
)

// checkAddr asks the transport whether it can dial an address. If the transport has no CheckAddr method, only obviously
// invalid addresses are rejected.
func (o *Options) checkAddr(addr string) error {
	if t, ok := o.Transport.(interface{ CheckAddr(string) error }); ok {
		return t.CheckAddr(addr)
	}
	return address.Check(addr)
}

// checkFirstPeers validates the addresses of the initial peers at bootstrap. [Options.Validate] must not do so, because
// a member that restarts with data ignores Options.Peers.
func (o *Options) checkFirstPeers() error {
	peers := slices.Concat(o.Peers, o.Learners)
	if len(peers) == 1 && address.Check(peers[0].Addr) == nil {
		return nil // nobody dials the only member, so a placeholder such as localhost:0 works
	}
	if err := message.CheckNewPeers(&raft.Configuration{}, peers, o.checkAddr); err != nil {
		return fmt.Errorf("raft: Options.Peers: %w", err)
	}
	return nil
}

// namesWitness reports whether this member or one of the initial peers is a witness.
func (o *Options) namesWitness() bool {
	isWitness := func(p raft.Peer) bool { return p.Priority == raft.Witness }
	return o.Witness || slices.ContainsFunc(slices.Concat(o.Peers, o.Learners), isWitness)
}

// checkNewPeers refuses to give members addresses that can't work.
func (n *Node) checkNewPeers(peers []raft.Peer) error {
	stored := n.replica.View().Configuration
	return message.CheckNewPeers(&stored, peers, n.opts.checkAddr)
}
