package message

import "github.com/jraft-go/jraft/raft"

// Hello answers a message that was not taken. Without Mismatched, that message did not name the
// life of its sender's group, and the envelope of this one says that it may. With Mismatched, the
// two members are of different groups.
//
// With Recovery it only says that the group has committed a reset of its members in that entry.
type Hello struct {
	Mismatched bool
	Recovery   raft.LogID
}

// Locate asks whether its receiver is at the address to which it is sent. A member of revision 0
// reads it as an [AskMembers].
type Locate struct {
	ID   uint64 // not 0
	Addr string // where to answer
}

// Located answers [Locate].
type Located struct{ ID uint64 }

// Bulk implements [raft.Body].
func (*Hello) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*Locate) Bulk() bool { return false }

// Bulk implements [raft.Body].
func (*Located) Bulk() bool { return false }
