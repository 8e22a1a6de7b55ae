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
	// Hears acknowledges the heartbeats that travel in the opposite direction. It echoes their random process ID
	// (HostHeartbeat.Run), or is 0 while none arrive.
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
	// Pings is the number of pings that this process has received from the peer. Pings use the same stream as log
	// entries, so a rising count tells the peer that its replication stream works.
	Pings uint64
	// Joins increases when the sending process starts a joining member, which knows no peers yet and so can't contact
	// its leader. Idle leaders send no heartbeats, so the increase tells those in the receiving process to probe for
	// the new member.
	Joins uint64

	// Digest is a hash of the set of Raft groups that rely on these process-level heartbeats instead of their own (see
	// [Support]). It is the XOR of one hash per group, and lets both processes check that they have the same set.
	//
	// Buckets is nil unless the digests differ. It then splits the set into buckets with one digest each, to locate the
	// difference.
	Digest  uint32
	Buckets *[DigestBuckets]uint32
}

// Bulk implements [raft.Body].
func (*HostHeartbeat) Bulk() bool { return false }

// Support lets a leader and a follower agree to replace their group's heartbeats with one shared heartbeat between
// their processes ([HostHeartbeat]). It is a field of the group's heartbeats and their replies. It is zero unless the
// sender runs in a multi-group process (node.Host).
type Support struct {
	// Run is the random ID that the sender's process chose at startup, as in [HostHeartbeat].
	Run uint32
	// Sleep, in a heartbeat, means that the leader is idle and offers to stop its heartbeats. In a reply it means that
	// the follower is idle too, and agrees.
	Sleep bool
	// LeaderLive is set in a reply if the follower receives the process-level heartbeats ([HostHeartbeat]) of its
	// leader. The follower then considers the leader alive without per-group heartbeats.
	LeaderLive bool
}
