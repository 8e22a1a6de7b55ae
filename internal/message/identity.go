package message

import "github.com/jraft-go/jraft/raft"

// Hello tells a peer why its message was ignored. Mismatched means that the two members belong to different groups.
// Recovery is the log entry of a committed forced recovery (ResetPeers) that the peer has missed.
//
// An empty Hello asks a leader to include its life ID, the random ID that distinguishes groups of the same name. A
// leader omits that ID until the envelope of a message, such as this one, shows that the follower understands it.
//
// A quiescent follower also sends an empty Hello to ask its leader for a heartbeat.
type Hello struct {
	Mismatched bool
	Recovery   raft.LogID
}

// Locate probes whether a peer can be reached at a given address. Old releases (protocol revision 0) don't know this
// message, and decode it as an [AskMembers].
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
