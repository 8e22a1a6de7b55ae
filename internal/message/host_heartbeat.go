package message

import "time"

// DigestBuckets is the number of hash buckets in a [HostHeartbeat]. Two processes compare one hash per bucket to find
// the Raft groups about which they disagree. The number is part of the wire format.
const DigestBuckets = 256

// HostHeartbeat is the single heartbeat between two Hosts, however many groups they share. See package liveness.
type HostHeartbeat struct {
	Run uint32 // chosen at random each time the sender starts; never 0
	// Seq numbers the heartbeats since the sending process started.
	Seq uint64
	// Hears acknowledges the peer's heartbeats by echoing their Run field. It is 0 while none arrive.
	Hears uint32
	// Addr is the sender's address. It is omitted once the receiver is known to have it.
	Addr string

	Interval time.Duration // the time between two heartbeats
	// Lag is how long work on the sender has recently waited for an event loop or for the disk.
	Lag time.Duration
	// Stalled means that the sender's event loops or disk are so slow that it should not lead any group.
	Stalled  bool
	DiskFull bool
	Wall     uint64 // the sender's wall clock, see [raft.EncodeTime]
	// Pings counts the pings received from the peer on the log replication connection. A rising count tells the peer
	// that this connection works.
	Pings uint64
	// Joins increases whenever the sender starts a member that waits to join a group. Such a member knows no peers, so
	// its leader must contact it. An increase wakes the receiver's idle leaders to do so.
	Joins uint64

	// Digest lets the two processes check that they agree on which Raft groups this heartbeat covers (see [Support]).
	// It is the XOR of one hash per group.
	//
	// Buckets is sent only after a mismatch. It has one digest per subset of the groups, to locate the difference.
	Digest  uint32
	Buckets *[DigestBuckets]uint32
}

// Bulk implements [raft.Body].
func (*HostHeartbeat) Bulk() bool { return false }

// Support is the part of a Raft heartbeat or its reply that negotiates heartbeat coalescing: one [HostHeartbeat]
// between two processes replaces per-group heartbeats. It is zero unless the sender runs in a node.Host.
type Support struct {
	// Run is the random ID that the sender's process chose at startup, as in [HostHeartbeat].
	Run uint32
	// Sleep, in a heartbeat, means that the leader is idle and offers to stop its heartbeats. In a reply it means that
	// the follower is idle too, and agrees.
	Sleep bool
	// LeaderLive is set in a reply if the follower knows from [HostHeartbeat] messages that its leader is alive, and so
	// needs no Raft heartbeats.
	LeaderLive bool
}
