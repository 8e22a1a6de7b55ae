package message

import "github.com/jraft-go/jraft/raft"

// Hello tells a peer why its message was ignored. The Mismatched field means that the two members belong to different
// groups. The Recovery field identifies a committed forced recovery (ResetPeers) that the peer has missed.
//
// A follower sends an empty Hello for two other purposes. One is to request a heartbeat in an idle group that has
// stopped its heartbeats. The other is to announce its protocol version, which every message's envelope carries. The
// leader includes the group's random ID (Configuration.Life) in messages only once it knows that the follower supports
// it.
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
