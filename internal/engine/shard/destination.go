package shard

import "github.com/jraft-go/jraft/raft"

// Destination returns the address to which a member's message goes.
func Destination(m *raft.Message, peers Addresses) (addr string, known bool) {
	if m.Envelope.Via != "" {
		return m.Envelope.Via, true
	}
	return peers.Address(m.To)
}
