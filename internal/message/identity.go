package message

import "github.com/jraft-go/jraft/raft"

// Hello is the reply to a message that the receiver has ignored. If no field is set, that message lacked the life ID of
// the sender's group, and the envelope of the Hello shows that the receiver understands life IDs. A quiescent follower
// also sends an empty Hello to ask its leader for a heartbeat.
//
// Mismatched means that the two members belong to different groups. Recovery is the entry in which the group has
// committed a forced recovery (ResetPeers).
type Hello struct {
	Mismatched bool
	Recovery   raft.LogID
}

// Locate asks whether the receiver can be reached at the address to which the message is sent. A member with protocol
// revision 0 decodes it as an [AskMembers].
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
