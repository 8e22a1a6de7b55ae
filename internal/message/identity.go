package message

import "github.com/jraft-go/jraft/raft"

// Hello tells a peer why its message was ignored: the peer belongs to another group (Mismatched), the sender is empty and can't
// prove that the peer is in its group (Doubts), or the peer has missed a committed ResetPeers (Recovery).
//
// A follower also sends an empty Hello to request a heartbeat from an idle leader, or to announce its protocol version.
// The leader needs that version to know whether its messages may include the group's random ID.
type Hello struct {
	Mismatched bool
	Doubts     bool
	Recovery   raft.LogID
}

// Locate probes whether a peer can be reached at a given address.
type Locate struct {
	ID   uint64 // identifies the request; never 0
	Addr string // the address to send the reply to
}

// Located answers [Locate].
type Located struct{ ID uint64 }

// Bulk implements [raft.Body].
func (*Hello) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*Locate) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*Located) Bulk() bool { return false }

// AdviceWithoutLife ends an error whose cause is that the group has no life ID.
const AdviceWithoutLife = "it gets one when all members have caught up with the leader, so start or remove those that are down. " +
	"A group that speaks another library's protocol gets none"
