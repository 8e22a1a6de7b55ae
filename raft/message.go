package raft

import "github.com/jraft-go/jraft/internal/envelope"

// Message is a message between two members of a group. It may be lost, delayed, duplicated and
// reordered. The receiver must not change it, because the sender may share its entries with the
// log.
type Message struct {
	Cluster string
	Group   GroupID
	From    PeerID
	To      PeerID
	Term    Term // the sender's term; in a pre-vote request the term that it would campaign in
	Body    Body
	// Envelope is internal metadata for the receiving member. A transport must deliver it unchanged, like the body.
	Envelope envelope.Envelope
}

// Body is the content of a message. A transport encodes it, but does not interpret it.
type Body interface {
	// Bulk reports whether the message may be large, or must stay in order with large messages. A transport delivers
	// bulk messages in order, but separately from other messages, so that they never delay votes and heartbeats.
	Bulk() bool
}
