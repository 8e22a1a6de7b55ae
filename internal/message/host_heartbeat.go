package message

import "time"

// DigestBuckets is into how many parts a [HostHeartbeat] divides the groups. It is part of the wire
// format.
const DigestBuckets = 256

// HostHeartbeat is the heartbeat between two Hosts, whatever the number of their groups. See
// package liveness.
type HostHeartbeat struct {
	Run   uint32 // drawn at each start of the sender; never 0
	Seq   uint64 // rises with each heartbeat of a run
	Hears uint32 // the run of the receiver, while its heartbeats arrive; else 0
	Addr  string // of the sender, until the receiver is known to have it

	Interval time.Duration // between heartbeats
	Lag      time.Duration // how long work has lately waited for the sender's shards or disk
	Stalled  bool          // it has waited for so long that the sender should lead nothing
	DiskFull bool
	Wall     uint64 // the sender's wall clock, see [raft.EncodeTime]
	Pings    uint64 // how many of the receiver's pings have arrived on the stream for entries
	Joins    uint64 // rises when members have started there that know nobody to ask for a leader

	// Digest is the XOR of the hashes of all liveness support between the two Hosts. While the
	// receiver's digest differs, Buckets has the same for each part of the groups; else it is nil.
	Digest  uint32
	Buckets *[DigestBuckets]uint32
}

// Bulk implements [raft.Body].
func (*HostHeartbeat) Bulk() bool { return false }

// Support is what members of Hosts add to heartbeats and their replies, to agree that they rely on
// the heartbeats between their Hosts; zero: the sender is in no Host.
type Support struct {
	Run uint32 // of the sender's Host, as in its Host heartbeats
	// Sleep: the leader has nothing to do, and offers to stop its heartbeats. In a reply: nor has the
	// follower, which agrees.
	Sleep bool
	// LeaderLive, in a reply: the follower sees that the leader's Host is live, and needs no
	// heartbeats of the group to trust its leader.
	LeaderLive bool
}
