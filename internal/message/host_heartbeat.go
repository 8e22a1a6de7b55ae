package message

import "time"

// DigestBuckets is the number of buckets into which a [HostHeartbeat] divides the groups. It is part of the wire
// format.
const DigestBuckets = 256

// HostHeartbeat is the single heartbeat between two Hosts, however many groups they share. See package liveness.
type HostHeartbeat struct {
	Run   uint32 // chosen at random each time the sender starts; never 0
	Seq   uint64 // increases with each heartbeat of a Run
	Hears uint32 // the receiver's Run while its heartbeats arrive, or else 0
	Addr  string // the sender's address, until the receiver is known to have it

	Interval time.Duration // the time between two heartbeats
	Lag      time.Duration // how long work has recently waited for the sender's shards or disk
	Stalled  bool          // Lag is so high that the sender should not lead any group
	DiskFull bool
	Wall     uint64 // the sender's wall clock, see [raft.EncodeTime]
	Pings    uint64 // how many of the receiver's pings have arrived on the stream for entries
	// Joins increases when the sender has started members that know no peer to ask for the leader.
	Joins uint64

	// Digest is the XOR of the hashes of all agreements ([Support]) between groups on the two Hosts. While the
	// receiver's digest differs, Buckets has a separate digest for each bucket of groups. Otherwise Buckets is nil.
	Digest  uint32
	Buckets *[DigestBuckets]uint32
}

// Bulk implements [raft.Body].
func (*HostHeartbeat) Bulk() bool { return false }

// Support is a part of a group's heartbeats and their replies. With it, a leader and a follower agree to rely on the
// heartbeats between their Hosts instead of their own. It is zero if the sender does not run in a Host.
type Support struct {
	Run uint32 // the HostHeartbeat.Run of the sender's Host
	// Sleep, in a heartbeat, means that the leader is idle and offers to stop its heartbeats. In a reply it means that
	// the follower is idle too, and agrees.
	Sleep bool
	// LeaderLive, in a reply, means that the follower receives the heartbeats of the leader's Host, and so needs no
	// heartbeats of the group to trust its leader.
	LeaderLive bool
}
